package wan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	zoneCount    = 3
	zoneValue    = 100                   // size of each value, in bytes
	zoneInterval = 20 * time.Millisecond // between writes in the whole cluster
	warmUpWrites = 10                    // by each node, so that the broadcast trees form
	drainLimit   = time.Minute           // for the last write to reach all nodes

	maxCrossings = 3 // target for the border crossings per update
)

// The systems that the zones case compares.
const (
	withZones    = "with Config.Zone"
	withoutZones = "without Config.Zone"
	tcpMesh      = "TCP to every node"
)

// A zoneCase is a cluster in three zones, whose nodes take turns writing. Node i is in zone i%3.
type zoneCase struct {
	system   string
	nodes    int
	rtts     [3]time.Duration // see options.zoneRTTs
	duration time.Duration
}

func (o options) zoneCases() (list []zoneCase) {
	if !o.runs("zones") {
		return nil
	}
	for _, system := range []string{withZones, withoutZones, tcpMesh} {
		list = append(list, zoneCase{system, o.nodes, o.zoneRTTs, o.duration})
	}
	return list
}

func (c zoneCase) String() string { return fmt.Sprintf("zones, %d nodes, %s", c.nodes, c.system) }

// A zoneResult holds the traffic between zones per update, and the time from a write until all nodes
// of the writer's zone, and all nodes of the cluster, show it.
type zoneResult struct {
	Case       string        `json:"case"`
	System     string        `json:"system"`
	Nodes      int           `json:"nodes"`
	Crossings  report.Number `json:"crossings_per_update"`
	Bytes      report.Number `json:"cross_zone_bytes_per_update"`
	OwnZone    latency       `json:"own_zone"`
	Everywhere latency       `json:"everywhere"`
}

// A latency summarizes times in milliseconds.
type latency struct {
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
	Max float64 `json:"max_ms"`
}

func summarize(ms []float64) latency {
	return latency{report.Quantile(ms, 0.5), report.Quantile(ms, 0.99), slices.Max(ms)}
}

func (l latency) cells() []string {
	return []string{report.Fixed(l.P50, 1), report.Fixed(l.P99, 1), report.Fixed(l.Max, 1)}
}

var zoneTable = report.Table{
	Title:  "nodes in three zones write values of 100 bytes; traffic between zones is per update",
	Header: []string{"system", "nodes", "crossings", "bytes", "own zone: p50 (ms)", "p99", "longest", "everywhere: p50", "p99", "longest"},
}

func (r zoneResult) row() []string {
	traffic := []string{r.System, report.Fixed(r.Nodes, 0), report.Fixed(r.Crossings, 2), report.Fixed(r.Bytes, 0)}
	return slices.Concat(traffic, r.OwnZone.cells(), r.Everywhere.cells())
}

func (o options) zoneTargets(results []zoneResult) []report.Target {
	i := slices.IndexFunc(results, func(r zoneResult) bool { return r.System == withZones })
	if i < 0 {
		return nil
	}
	r := results[i]
	detour := report.Milliseconds(slices.Min(o.zoneRTTs[:]))
	return []report.Target{
		report.AtMost("zones, border crossings per update", float64(r.Crossings), maxCrossings, 2, ""),
		{
			Name: "zones, longest time to reach the writer's zone",
			Got:  report.Quantity(r.OwnZone.Max, 1, " ms"),
			Want: "less than a detour through another zone, " + report.Quantity(detour, 1, " ms"),
			Met:  r.OwnZone.Max < detour,
		},
	}
}

// A broadcast is a running system that spreads writes to all nodes.
type broadcast struct {
	write     func(ctx context.Context, writer int, key, value string) error
	updatesIn func(msg []byte) (int, error) // counts the updates in a message
}

func (c zoneCase) measure(ctx context.Context, seed int64) (zoneResult, error) {
	return simulate(ctx, seed, func(ctx context.Context, w *world) (zoneResult, error) {
		r := zoneResult{Case: "zones", System: c.system, Nodes: c.nodes}
		seen := &arrivals{nodes: c.nodes, pending: map[string]*spread{}}
		b, err := c.start(ctx, w, seen.arrived)
		if err != nil {
			return r, err
		}
		if err := sleep(ctx, settleTime); err != nil {
			return r, err
		}
		warmUp, writes := warmUpWrites*c.nodes, int(c.duration/zoneInterval)
		if _, err := c.write(ctx, b, seen, 0, warmUp); err != nil {
			return r, err
		}

		var crossings, bytes int
		var tapErr error
		w.net.Tap(func(from, to string, _ transport.Channel, msg []byte) {
			if zoneOf(from) != zoneOf(to) && tapErr == nil {
				var n int
				n, tapErr = b.updatesIn(msg)
				crossings, bytes = crossings+n, bytes+len(msg)
			}
		})
		spreads, err := c.write(ctx, b, seen, warmUp, writes)
		w.net.Tap(nil)
		if err := errors.Join(err, tapErr); err != nil {
			return r, err
		}

		var own, all []float64
		for _, s := range spreads {
			own, all = append(own, report.Milliseconds(s.ownZone)), append(all, report.Milliseconds(s.everywhere))
		}
		r.Crossings, r.Bytes = report.Number(crossings)/report.Number(writes), report.Number(bytes)/report.Number(writes)
		r.OwnZone, r.Everywhere = summarize(own), summarize(all)
		return r, nil
	})
}

// zoneOf returns the zone of a node, which is the first letter of its name.
func zoneOf(name string) string { return name[:1] }

// start sets the delays between the zones, and starts the system. It calls arrived whenever a node
// shows a key.
func (c zoneCase) start(ctx context.Context, w *world, arrived func(node int, key string)) (broadcast, error) {
	names := make([]string, c.nodes)
	for i := range names {
		names[i] = fmt.Sprintf("%c%d", 'a'+i%zoneCount, i/zoneCount)
	}
	for i, from := range names {
		for j, to := range names {
			if a, b := i%zoneCount, j%zoneCount; a != b {
				rtt := c.rtts[a+b-1]
				w.net.SetLink(from, to, path{minRTT: rtt, maxRTT: rtt}.faults())
			}
		}
	}
	if c.system == tcpMesh {
		return startMesh(w, names, arrived)
	}

	for i, name := range names {
		zone := ""
		if c.system == withZones {
			zone = zoneOf(name)
		}
		n, err := w.start(ctx, name, zone)
		if err != nil {
			return broadcast{}, err
		}
		w.others.Go(func() {
			for change := range n.data.Watch(ctx, model.WatchConfig{}) {
				arrived(i, change.Key)
			}
		})
	}
	codec := wire.New(clusterName)
	return broadcast{
		write: func(ctx context.Context, writer int, key, value string) error {
			return w.nodes[writer].data.Set(ctx, key, value)
		},
		updatesIn: func(msg []byte) (n int, err error) {
			m, err := codec.Decode(msg)
			if err != nil {
				return 0, err
			}
			for _, b := range m.Batches {
				n += len(b.Updates)
			}
			return n, nil
		},
	}, nil
}

// write writes count records, starting with the given number, and waits until all nodes have them.
func (c zoneCase) write(ctx context.Context, b broadcast, seen *arrivals, first, count int) ([]*spread, error) {
	var spreads []*spread
	for i := first; i < first+count; i++ {
		writer := i % c.nodes
		spreads = append(spreads, seen.expect(writer, key(i)))
		if err := b.write(ctx, writer, key(i), value(i, zoneValue)); err != nil {
			return nil, err
		}
		if err := sleep(ctx, zoneInterval); err != nil {
			return nil, err
		}
	}
	for began := time.Now(); seen.incomplete() > 0; {
		if time.Since(began) > drainLimit {
			return nil, fmt.Errorf("%d writes have not reached all nodes after %v", seen.incomplete(), drainLimit)
		}
		if err := sleep(ctx, zoneInterval); err != nil {
			return nil, err
		}
	}
	// Duplicates may still be on their way to a border.
	return spreads, sleep(ctx, slices.Max(c.rtts[:]))
}

// A spread is the progress of one write.
type spread struct {
	writer              int
	began               time.Time
	reached             int           // number of nodes
	ownZone, everywhere time.Duration // until the latest arrival
}

// arrivals tracks writes until all nodes show them. It is safe for concurrent use.
type arrivals struct {
	nodes   int
	mu      sync.Mutex
	pending map[string]*spread // by key
}

// expect starts to track a write. The result may be read once no write is incomplete.
func (a *arrivals) expect(writer int, key string) *spread {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pending[key] = &spread{writer: writer, began: time.Now()}
	return a.pending[key]
}

// arrived records that a node shows a key. It must be called once for each node and key.
func (a *arrivals) arrived(node int, key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.pending[key]
	s.everywhere = time.Since(s.began)
	if node%zoneCount == s.writer%zoneCount {
		s.ownZone = s.everywhere
	}
	if s.reached++; s.reached == a.nodes {
		delete(a.pending, key)
	}
}

// incomplete returns the number of writes that some node does not show yet.
func (a *arrivals) incomplete() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.pending)
}
