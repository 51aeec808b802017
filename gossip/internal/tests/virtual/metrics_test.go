//go:build long || race

package virtual

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestMetrics(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		registry := prometheus.NewPedanticRegistry()
		metrics := fixture.Metrics(registry)
		a, b := fixture.Start(t, net, "a", metrics), fixture.Start(t, net, "b", metrics)
		var numbers model.Map[int]
		fixture.Must(t, a.Attach("n", &numbers))
		a.Set(t, "k", "v")
		a.Set(t, "l", "v")
		_ = numbers.Set(t.Context(), "n", 1)
		fixture.Eventually(t, 10*time.Second, "b has three updates", func() bool { return b.Status().Stats.UpdatesApplied == 3 })
		_ = a.Map.Delete(t.Context(), "l")
		fixture.Eventually(t, 10*time.Second, "b has four updates", func() bool { return b.Status().Stats.UpdatesApplied == 4 })
		time.Sleep(time.Second) // more rounds run, but nothing is collected yet

		got := fixture.Scrape(t, registry)
		for name, want := range map[string]float64{
			`scuttlebutt_updates_total{direction="written",node="a"}`:  4,
			`scuttlebutt_updates_total{direction="received",node="b"}`: 4,
			`scuttlebutt_clean{node="b"}`:                              1,
			`scuttlebutt_pending{node="b"}`:                            0,
			`scuttlebutt_replicas{node="b"}`:                           1,
			`scuttlebutt_members{node="a",state="alive"}`:              2,
			`scuttlebutt_members{node="a",state="failed"}`:             0,
			`scuttlebutt_retained_updates{node="b",space="s"}`:         2,
			`scuttlebutt_tombstones{node="b",space="s"}`:               1,
			`scuttlebutt_retained_updates{node="b",space=""}`:          1, // relayed
			`scuttlebutt_retained_updates{node="a",space="n"}`:         1,
			`scuttlebutt_staleness_seconds_count{node="b"}`:            3,
			`scuttlebutt_dropped_total{node="a",reason="cluster"}`:     0,
		} {
			if v, ok := got[name]; !ok || v != want {
				t.Errorf("%s = %v (present: %v), want %v", name, v, ok, want)
			}
		}
		for _, name := range []string{
			`scuttlebutt_messages_total{direction="sent",kind="syn",node="a"}`,
			`scuttlebutt_messages_total{direction="received",kind="ack",node="a"}`,
			`scuttlebutt_bytes_total{channel="datagram",direction="sent",node="a"}`,
			`scuttlebutt_bytes_total{channel="datagram",direction="received",node="b"}`,
			`scuttlebutt_exchanges_total{node="a",result="equal"}`,
		} {
			if got[name] == 0 {
				t.Errorf("%s is %v, want more than 0", name, got[name])
			}
		}

		// Two nodes with the same name cannot share a registry.
		if err := tryStart(t, gossip.Config{Name: "a", Metrics: registry}); err == nil {
			t.Error("a second node with the same name registered its metrics")
		}

		_ = a.Close()
		if got := fixture.Scrape(t, registry); len(got) == 0 || slices.ContainsFunc(slices.Collect(maps.Keys(got)), func(s string) bool { return strings.Contains(s, `node="a"`) }) {
			t.Error("a closed node's metrics are still registered")
		}
		again := fixture.Start(t, net, "a", metrics)
		_ = again.Close()
		_ = b.Close()
		if got := fixture.Scrape(t, registry); len(got) != 0 {
			t.Errorf("%d series are left after Close, want none", len(got))
		}
	})
}

// If the registerer already sets the label node, it keeps that label, and nodes use exported_node
// instead.
func TestMetricsWithLabelNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		registry := prometheus.NewPedanticRegistry()
		labeled := prometheus.WrapRegistererWith(prometheus.Labels{"node": "k8s-7"}, registry)
		net := memnet.New(memnet.Config{})
		metrics := func(c *gossip.Config) { c.Metrics = labeled }
		a, b := fixture.Start(t, net, "a", metrics), fixture.Start(t, net, "b", metrics)
		wantNodes(t, registry, `exported_node="a",node="k8s-7"`, `exported_node="b",node="k8s-7"`)

		refused := gossip.Config{Name: "a", Metrics: labeled}
		if err := tryStart(t, refused); !errors.As(err, new(prometheus.AlreadyRegisteredError)) {
			t.Errorf("Start of a second node a = %v, want AlreadyRegisteredError", err)
		}
		_ = a.Close()
		wantNodes(t, registry, `exported_node="b",node="k8s-7"`)
		_ = b.Close()
		wantNodes(t, registry)
	})
}

// Nodes with the same name in different clusters can share a registry. The first keeps the labels
// that it would have alone.
func TestMetricsOfSeveralClusters(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		registry := prometheus.NewPedanticRegistry()
		start := func(cluster, name string) *fixture.Node {
			return fixture.StartAlone(t, name, func(c *gossip.Config) { c.Cluster, c.Metrics = cluster, registry })
		}
		orders := start("orders", "host-1")
		wantNodes(t, registry, `node="host-1"`)
		billing := start("billing", "host-1")
		start("billing", "host-2")
		start("orders", "stock/host-1") // collides with the label of the next node
		start("stock", "host-1")
		wantNodes(t, registry, `node="billing/host-1"`, `node="host-1"`, `node="host-2"`, `node="stock/host-1"`, `node="stock/stock/host-1"`)

		if err := tryStart(t, gossip.Config{Name: "host-1", Cluster: "billing", Metrics: registry}); err == nil {
			t.Error("a second node with the same name and cluster registered its metrics")
		}
		_ = orders.Close()
		_ = billing.Close()
		wantNodes(t, registry, `node="host-2"`, `node="stock/host-1"`, `node="stock/stock/host-1"`)
	})
}

// A node that cannot register all its metrics does not start, and leaves none behind.
func TestMetricsRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		registry := prometheus.NewPedanticRegistry()
		other := prometheus.NewGauge(prometheus.GaugeOpts{Name: "scuttlebutt_clean", Help: "Something else."})
		registry.MustRegister(other)
		err := tryStart(t, gossip.Config{Name: "a", Metrics: registry})
		if err == nil || !strings.HasPrefix(err.Error(), "gossip: Config.Metrics: ") || !strings.Contains(err.Error(), "scuttlebutt_clean") {
			t.Errorf("Start: %v, want an error that names Config.Metrics and the metric", err)
		}
		if got := slices.Collect(maps.Keys(fixture.Scrape(t, registry))); !slices.Equal(got, []string{"scuttlebutt_clean{}"}) {
			t.Errorf("series after the failed Start = %v, want only the one from before", got)
		}
	})
}

// wantNodes compares the labels of a metric that every node has once.
func wantNodes(t *testing.T, registry *prometheus.Registry, want ...string) {
	t.Helper()
	var got []string
	for name := range fixture.Scrape(t, registry) {
		if labels, ok := strings.CutPrefix(name, "scuttlebutt_clean{"); ok {
			got = append(got, strings.TrimSuffix(labels, "}"))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("node labels = %q, want %q", got, want)
	}
}

// A quantile is only as precise as its bucket. The buckets must be narrow in the ranges of a
// healthy cluster and of a troubled one.
func TestStalenessBuckets(t *testing.T) {
	registry := prometheus.NewRegistry()
	fixture.StartAlone(t, "a", fixture.Metrics(registry))
	families, err := registry.Gather()
	fixture.Must(t, err)
	var bounds []float64
	for _, f := range families {
		if f.GetName() == "scuttlebutt_staleness_seconds" {
			for _, b := range f.GetMetric()[0].GetHistogram().GetBucket() {
				bounds = append(bounds, b.GetUpperBound())
			}
		}
	}
	for _, r := range []struct{ from, to, ratio float64 }{
		{bounds[0], 300, 5}, {.05, .5, 1.5001}, {5, 30, 1.5001},
	} {
		at := r.from
		if !slices.Contains(bounds, r.from) || !slices.Contains(bounds, r.to) {
			t.Errorf("want buckets that end at %v and at %v", r.from, r.to)
		}
		for _, b := range bounds {
			if b <= r.from || b > r.to {
				continue
			}
			if b > r.ratio*at {
				t.Errorf("a bucket reaches from %v to %v, want a ratio of at most %v", at, b, r.ratio)
			}
			at = b
		}
	}
}

// The data that a new node fetches is old, but was not delayed.
func TestFirstFetchIsNotDelay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		registry := prometheus.NewRegistry()
		a := fixture.Start(t, net, "a")
		a.Set(t, "old", "v")
		time.Sleep(5 * time.Minute)
		b := fixture.Start(t, net, "b", fixture.Metrics(registry))
		check := func(key string, want float64) {
			t.Helper()
			fixture.Eventually(t, time.Minute, "b has "+key, b.Has(key, "v"))
			views := b.Views(t.Context())
			if got := fixture.Sum(t, registry, "scuttlebutt_staleness_seconds_count"); got != want {
				t.Errorf("after the key %s: %v delays were recorded, want %v", key, got, want)
			}
			for _, v := range views {
				if v.News > time.Minute {
					t.Errorf("after the key %s: a view has a delay of %v, want at most a minute", key, v.News)
				}
			}
		}
		check("old", 0)
		a.Set(t, "new", "v")
		check("new", 1)
	})
}

func TestMetricsLint(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		registry := prometheus.NewPedanticRegistry()
		fixture.StartAlone(t, "a", func(c *gossip.Config) { c.Metrics, c.Dir = registry, t.TempDir() })
		families, err := registry.Gather()
		fixture.Must(t, err)
		problems, err := promlint.NewWithMetricFamilies(families).Lint()
		fixture.Must(t, err)
		for _, p := range problems {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	})
}
