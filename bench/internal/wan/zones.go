package wan

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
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
	tcpRelays    = "TCP to one relay per zone"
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
	for _, system := range []string{withZones, withoutZones, tcpMesh, tcpRelays} {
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
	P50 report.Number `json:"p50_ms"`
	P99 report.Number `json:"p99_ms"`
	Max report.Number `json:"max_ms"`
}

// summarize returns the quantiles of the offered writes. Those that have no time in ms count as
// infinitely late, so that a system cannot improve its latency by accepting fewer.
func summarize(ms []float64, offered int) latency {
	quantile := func(q float64) report.Number {
		rank := q * float64(offered)
		if rank > float64(len(ms)) {
			return report.Number(math.Inf(1))
		}
		return report.Number(report.Quantile(ms, rank/float64(len(ms))))
	}
	return latency{quantile(0.5), quantile(0.99), quantile(1)}
}

func (l latency) cells() []string {
	return []string{report.Fixed(l.P50, 1), report.Fixed(l.P99, 1), report.Fixed(l.Max, 1)}
}

var zoneTable = report.Table{
	Title: "Nodes in three zones write values of 100 bytes, 50 per second in total\n" +
		"Copies and bytes are those sent between zones. Latency runs from when a write was due until all nodes of the writer's zone,\n" +
		"or of the cluster, show it. The TCP baselines tolerate no failures.",
	Header: []string{"system", "nodes", "copies/write", "bytes/write", "zone latency (ms): median", "p99", "max", "cluster latency (ms): median", "p99", "max"},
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
			Got:  report.Quantity(float64(r.OwnZone.Max), 1, " ms"),
			Want: "less than a detour through another zone, " + report.Quantity(detour, 1, " ms"),
			Met:  float64(r.OwnZone.Max) < detour,
		},
	}
}

// A broadcast is a running system that spreads writes to all nodes.
type broadcast struct {
	write     writeFunc
	updatesIn func(msg []byte) (int, error) // counts the updates in a message
}

func (c zoneCase) measure(ctx context.Context, seed int64) (zoneResult, error) {
	return simulate(ctx, seed, func(ctx context.Context, w *world) (zoneResult, error) {
		r := zoneResult{Case: "zones", System: c.system, Nodes: c.nodes}
		seen := newArrivals(c.nodes)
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
		r.OwnZone, r.Everywhere = summarize(own, writes), summarize(all, writes)
		return r, w.verify(warmUp+writes, zoneValue)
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
	switch c.system {
	case tcpMesh:
		return startMesh(w, names, direct, arrived)
	case tcpRelays:
		return startMesh(w, names, relayed, arrived)
	}

	for _, name := range names {
		zone := ""
		if c.system == withZones {
			zone = zoneOf(name)
		}
		if _, err := w.start(ctx, name, zone); err != nil {
			return broadcast{}, err
		}
	}
	w.watch(ctx, arrived)
	codec := wire.New(clusterName)
	return broadcast{
		write: w.set,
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
	due := time.Now()
	for i := first; i < first+count; i++ {
		writer := i % c.nodes
		spreads = append(spreads, seen.expect(writer, key(i), due))
		if err := b.write(ctx, writer, key(i), value(i, zoneValue)); err != nil {
			return nil, err
		}
		due = due.Add(zoneInterval)
		if err := sleep(ctx, time.Until(due)); err != nil {
			return nil, err
		}
	}
	if err := seen.await(ctx, drainLimit); err != nil {
		return nil, err
	}
	// Duplicates may still be on their way to a border.
	return spreads, sleep(ctx, slices.Max(c.rtts[:]))
}
