// Package monitoring contains a Grafana dashboard and Prometheus alerting rules.
package monitoring

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Every metric in the dashboard and the alerts is one that a node or its group host exports.
func TestMetricsExist(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewPedanticRegistry()
	n, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Bind: "127.0.0.1:0", Metrics: registry, Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	if err := n.Attach("s", new(model.Map[string])); err != nil {
		t.Fatal(err)
	}
	if _, err := group.OpenWith(t.Context(), n, group.HostConfig{Metrics: registry}); err != nil {
		t.Fatal(err)
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	has := map[string]bool{}
	for _, f := range families {
		has[f.GetName()] = true
	}
	// This gauge has series only while collection waits, so look for its description.
	const waitingFor = "scuttlebutt_collection_waiting_for"
	descs := make(chan *prometheus.Desc)
	go func() {
		defer close(descs)
		registry.Describe(descs)
	}()
	for d := range descs {
		if strings.Contains(d.String(), `"`+waitingFor+`"`) {
			has[waitingFor] = true
		}
	}
	for _, name := range []string{"dashboard.json", "alerts.yml"} {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		used := regexp.MustCompile(`scuttlebutt_[a-z_]+`).FindAllString(string(b), -1)
		for _, metric := range used {
			if !has[strings.TrimSuffix(metric, "_bucket")] {
				t.Errorf("%s: there is no metric %s", name, metric)
			}
		}
		if len(used) < 10 {
			t.Errorf("%s uses %d metrics, want at least 10", name, len(used))
		}
		if strings.HasSuffix(name, ".json") && !json.Valid(b) {
			t.Errorf("%s is not valid JSON", name)
		}
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Clusters can have the same node names, so every query must select one job.
func TestDashboardSelectsOneCluster(t *testing.T) {
	t.Parallel()
	const jobsQuery = "label_values(scuttlebutt_clean, job)"
	text := strings.Replace(readFile(t, "dashboard.json"), jobsQuery, "", 1)
	for _, selector := range regexp.MustCompile(`scuttlebutt_[a-z_]+(\{[^}]*\})?`).FindAllString(text, -1) {
		if !strings.Contains(selector, `job=\"$job\"`) {
			t.Errorf("%s does not select a job", selector)
		}
	}
}

func TestDashboardShowsNodesAloneOrBehind(t *testing.T) {
	t.Parallel()
	text := readFile(t, "dashboard.json")
	for _, metric := range []string{"scuttlebutt_problems", "scuttlebutt_synced", "scuttlebutt_lag_seconds", "scuttlebutt_peer_lag_seconds"} {
		if !strings.Contains(text, metric+"{") {
			t.Errorf("no panel reads %s", metric)
		}
	}
}

// Every aggregation and join in an alert keeps the job label.
func TestAlertsKeepClustersApart(t *testing.T) {
	t.Parallel()
	clauses := regexp.MustCompile(`\b(sum|min|max|avg|count|group|topk|bottomk|quantile|by|on) ?\([^)]*\)`)
	keepsJob := regexp.MustCompile(`^(by|on) ?\(.*\bjob\b`)
	for _, clause := range clauses.FindAllString(readFile(t, "alerts.yml"), -1) {
		if !keepsJob.MatchString(clause) {
			t.Errorf("%s drops the job label", clause)
		}
	}
}
