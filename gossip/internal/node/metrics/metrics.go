// Package metrics exports the state of a node to Prometheus. Except for two histograms, it keeps no
// values: each scrape takes a [Snapshot], and derives the metrics in table.go from it.
package metrics

import (
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// stalenessBuckets range from a round trip within a rack to a long partition. They are narrow in
// the two ranges of interest: 50 to 500 ms for a healthy cluster, and 5 to 30 s after lost messages
// or a short partition.
var stalenessBuckets = []float64{
	.001, .005, .01, .025,
	.05, .075, .1, .15, .2, .25, .3, .4, .5,
	1, 2.5,
	5, 7.5, 10, 15, 20, 30,
	60, 300,
}

// waitBuckets range from a negligible wait to the timeout of most callers.
var waitBuckets = []float64{.0001, .001, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60}

// A Collector reports the metrics of one node. Unregister and the Observe methods do nothing on a
// nil *Collector.
type Collector struct {
	name         string
	started      time.Time
	snapshot     func() *Snapshot
	registration *Registration
	staleness    prometheus.Histogram
	waits        prometheus.Histogram
}

var _ prometheus.Collector = (*Collector)(nil)

// Register registers the metrics of a node; see [RegisterFor]. snapshot is called for each scrape.
func Register(r prometheus.Registerer, cluster, name string, snapshot func() *Snapshot) (*Collector, error) {
	c := &Collector{
		name: name, started: time.Now(), snapshot: snapshot,
		staleness: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "scuttlebutt_staleness_seconds",
			Help:    "Age of updates from other nodes at the time they were applied.",
			Buckets: stalenessBuckets,
		}),
		waits: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "scuttlebutt_write_wait_seconds",
			Help:    "Time that throttled writes spent waiting, including writes that were canceled.",
			Buckets: waitBuckets,
		}),
	}

	var err error
	c.registration, err = RegisterFor(r, cluster, name, c)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// Unregister removes the node's metrics from the registry.
func (c *Collector) Unregister() {
	if c != nil {
		c.registration.Unregister()
	}
}

// ObserveStaleness records the age of each remote update among the changes. It omits updates that are
// older than the node, because their age is not a delay of replication.
func (c *Collector) ObserveStaleness(changes []model.Change) {
	if c == nil {
		return
	}
	now := time.Now()
	maxAge := now.Sub(c.started) + time.Millisecond // timestamps are rounded down
	for _, change := range changes {
		u := change.New
		if u == nil || u.Replica.Node == c.name {
			continue
		}
		if age := now.Sub(u.Time.Time()); age <= maxAge {
			c.staleness.Observe(max(age, 0).Seconds())
		}
	}
}

// ObserveWait records how long a write was throttled.
func (c *Collector) ObserveWait(d time.Duration) {
	if c != nil {
		c.waits.Observe(d.Seconds())
	}
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, m := range slices.Concat(nodeMetrics, storeMetrics, throttleMetrics) {
		ch <- m.desc
	}
	c.staleness.Describe(ch)
	c.waits.Describe(ch)
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	s := c.snapshot()
	collect := func(metrics []metric) {
		for _, m := range metrics {
			m.values(s, func(value float64, labels ...string) {
				ch <- prometheus.MustNewConstMetric(m.desc, m.kind, value, labels...)
			})
		}
	}
	collect(nodeMetrics)
	c.staleness.Collect(ch)
	if s.Store.Dir != "" {
		collect(storeMetrics)
	}
	if s.Throttle != nil {
		collect(throttleMetrics)
		c.waits.Collect(ch)
	}
}

// A metric derives the series of one metric name from a snapshot.
type metric struct {
	desc   *prometheus.Desc
	kind   prometheus.ValueType
	values func(*Snapshot, emitFunc)
}

// An emitFunc reports one series.
type emitFunc func(value float64, labels ...string)

// each reports one series for each entry of counts. The key is the last label.
func (emit emitFunc) each(counts map[string]uint64, labels ...string) {
	for key, n := range counts {
		emit(float64(n), append(slices.Clip(labels), key)...)
	}
}

// family returns a metric with labels. It is a counter if its name ends in "_total", and otherwise
// a gauge.
func family(name, help string, labels []string, values func(*Snapshot, emitFunc)) metric {
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return metric{prometheus.NewDesc("scuttlebutt_"+name, help, labels, nil), kind, values}
}

// counter returns a counter without labels. Its name must end in "_total".
func counter(name, help string, value func(*Snapshot) uint64) metric {
	return family(name, help, nil, func(s *Snapshot, emit emitFunc) { emit(float64(value(s))) })
}

// gauge returns a gauge without labels.
func gauge(name, help string, value func(*Snapshot) float64) metric {
	return family(name, help, nil, func(s *Snapshot, emit emitFunc) { emit(value(s)) })
}

// perSpace returns a gauge with one series for each attached space. All other spaces are summed
// under the empty name, because their names and their number come from the network.
func perSpace(name, help string, value func(*engine.SpaceStatus) float64) metric {
	return family(name, help, []string{"space"}, func(s *Snapshot, emit emitFunc) {
		relayed := 0.0
		for i := range s.Spaces {
			if space := &s.Spaces[i]; space.Attached {
				emit(value(space), space.Space)
			} else {
				relayed += value(space)
			}
		}
		emit(relayed, "")
	})
}

// perPeer returns a gauge with one series for each of the first maxPeerSeries peers. Without peers, it
// reports 0 under the empty name, so that a query can tell a healthy node from one that is not scraped.
func perPeer(name, help string, peers func(*Snapshot) []string, value func(s *Snapshot, peer string) float64) metric {
	return family(name, help, []string{"peer"}, func(s *Snapshot, emit emitFunc) {
		names := peers(s)
		if len(names) == 0 {
			emit(0, "")
		}
		for _, peer := range names[:min(len(names), maxPeerSeries)] {
			if utf8.ValidString(peer) { // names come from the network, and an invalid label value panics
				emit(value(s, peer), peer)
			}
		}
	})
}

// CountConflicts returns the number of spaces to which a peer has attached another type of model.
func CountConflicts(spaces []engine.SpaceStatus) (n int) {
	for i := range spaces {
		if spaces[i].Conflict != "" {
			n++
		}
	}
	return n
}

func oneIf(ok bool) float64 {
	if ok {
		return 1
	}
	return 0
}

// infIfZero converts a limit for which 0 means none.
func infIfZero(limit int64) float64 {
	if limit == 0 {
		return math.Inf(1)
	}
	return float64(limit)
}

// ageOf returns the time since t, or 0 if t is zero or in the future.
func ageOf(t time.Time) time.Duration {
	if t.IsZero() {
		return 0
	}
	return max(time.Since(t), 0)
}
