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
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Every metric in the dashboard and the alerts is one that a node exports.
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
