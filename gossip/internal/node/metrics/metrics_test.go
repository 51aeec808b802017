package metrics

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/persist"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/pipeline"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/throttle"
)

// series returns the series of a metric as "label values=value", for a node with the given snapshot.
func series(t *testing.T, s *Snapshot, name string) (all []string) {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	if _, err := Register(registry, "c", "a", func() *Snapshot { return s }); err != nil {
		t.Fatal(err)
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != "scuttlebutt_"+name {
			continue
		}
		for _, m := range f.GetMetric() {
			var values []string
			for _, l := range m.GetLabel() {
				if l.GetName() != "node" {
					values = append(values, l.GetValue())
				}
			}
			all = append(all, fmt.Sprint(strings.Join(values, ","), "=", m.GetCounter().GetValue()+m.GetGauge().GetValue()))
		}
	}
	return all
}

func TestSeries(t *testing.T) {
	spaces := []engine.SpaceStatus{{Space: "s", Attached: true, Updates: 1}, {Space: "x", Updates: 2}, {Space: "y", Updates: 3}}
	for _, tt := range []struct {
		metric   string
		snapshot Snapshot
		want     string
	}{
		{"retained_updates", Snapshot{Spaces: spaces}, "=5 s=1"},
		{"space_limit", Snapshot{Spaces: spaces}, "bytes,s=+Inf keys,s=+Inf"},
		{"bytes_total", Snapshot{Traffic: pipeline.Counts{Sent: pipeline.Volume{Bytes: map[string]uint64{"stream": 7}}}}, "stream,sent=7"},
		{"reload_failed", Snapshot{}, "=0"},
		{"reload_failed", Snapshot{Reloads: map[string]error{"bad": io.EOF, "good": nil}}, "bad=1 good=0"},
		{"store_commits_total", Snapshot{}, ""},
		{"store_commits_total", Snapshot{Store: persist.Status{Dir: "d", Commits: 2}}, "=2"},
		{"writers_waiting", Snapshot{}, ""},
		{"writers_waiting", Snapshot{Throttle: &throttle.Stats{Waiting: 3}}, "=3"},
	} {
		if got := strings.Join(series(t, &tt.snapshot, tt.metric), " "); got != tt.want {
			t.Errorf("%s = %q, want %q", tt.metric, got, tt.want)
		}
	}
}

// Names from the network create neither unlimited series nor invalid labels.
func TestWaitingForSeries(t *testing.T) {
	var many, first []string
	for i := range 150 {
		if many = append(many, fmt.Sprintf("n%03d", i)); i < 100 {
			first = append(first, many[i]+"=1")
		}
	}
	for _, tt := range []struct{ names, want []string }{{many, first}, {[]string{"a", "\xff"}, []string{"a=1"}}} {
		if got := series(t, &Snapshot{WaitingFor: tt.names}, "collection_waiting_for"); !slices.Equal(got, tt.want) {
			t.Errorf("series for %q = %q, want %q", tt.names, got, tt.want)
		}
	}
}

// Nodes with one name can share a registry only if their clusters differ.
func TestRegisterTwice(t *testing.T) {
	registry := prometheus.NewRegistry()
	for i, tt := range []struct {
		cluster string
		ok      bool
	}{{"c", true}, {"c", false}, {"d", true}, {"d", false}} {
		if _, err := Register(registry, tt.cluster, "a", nil); (err == nil) != tt.ok {
			t.Errorf("call %d: Register in cluster %q = %v, want success: %v", i, tt.cluster, err, tt.ok)
		}
	}
}
