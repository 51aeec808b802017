//go:build long

package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

const (
	localDelay = 500 * time.Microsecond // one way, within a zone
	crossDelay = 50 * time.Millisecond  // one way, in addition, between zones
	localLimit = 10 * localDelay        // for an update to reach all of a zone
)

// zoned is a cluster with live links. The first letter of a node's name is its zone, except that
// nodes whose names start with "-" have none.
type zoned struct {
	*sim.Sim
	t      *testing.T
	writes int
}

// startZoned starts zones of the given sizes, and a number of nodes without a zone.
func startZoned(t *testing.T, zoneless int, sizes ...int) *zoned {
	z := &zoned{t: t, Sim: start(t, sim.Config{
		Seed: 1, Check: sim.Off, Remember: -1,
		Link: sim.Link{Delay: sim.Constant(localDelay)}, Live: sim.Constant(localDelay), CrossZone: sim.Constant(crossDelay),
		ZoneOf: func(node string) string {
			if node[0] == '-' {
				return ""
			}
			return node[:1]
		},
	})}
	for zone, size := range sizes {
		for i := range size {
			z.Join(fmt.Sprintf("%c%d", 'a'+zone, i))
		}
	}
	for i := range zoneless {
		z.Join(fmt.Sprint("-", i))
	}
	run(t, z.Sim, 5*time.Second)
	return z
}

// write makes the writers write in turn, 20 ms apart. Each update must reach the writer's zone within
// near, and all nodes within far. It returns the crossings per update.
func (z *zoned) write(writers []*sim.Node, writes int, near, far time.Duration) float64 {
	z.t.Helper()
	before, late := z.Counts()["update crossed zones"], map[string]int{}
	for i := range writes {
		w := writers[i%len(writers)]
		z.writes++
		put(z.t, z.Sim, w, fmt.Sprint(z.writes), "v")
		self := w.Engine().Self()
		version := w.Vector().Version(self)
		expect := func(within time.Duration, ownZone bool) {
			z.At(z.Now().Sub(z.Start())+within, func() {
				for _, n := range z.running() {
					if (!ownZone || n.Zone() == w.Zone()) && n.Vector().Version(self) < version {
						late[fmt.Sprint(w.Name(), " to ", n.Name(), " within ", within)]++
					}
				}
			})
		}
		expect(near, true)
		expect(far, false)
		run(z.t, z.Sim, 20*time.Millisecond)
	}
	run(z.t, z.Sim, far)
	if len(late) > 0 {
		z.t.Errorf("late updates: %v", late)
	}
	return float64(z.Counts()["update crossed zones"]-before) / float64(writes)
}

func (z *zoned) running() []*sim.Node {
	return slices.DeleteFunc(slices.Clone(z.Nodes()), func(n *sim.Node) bool { return !n.Up() })
}

// wantDirect checks that the updates of the writers take about the direct path, and enter each other
// zone about once.
func (z *zoned) wantDirect(what string, zones int, writers []*sim.Node, writes int) {
	z.t.Helper()
	got, least := z.write(writers, writes, localLimit, crossDelay+2*localLimit), float64(zones-1)
	z.t.Logf("%s: %.2f crossings per update", what, got)
	if got < least || got > 1.5*least {
		z.t.Errorf("%s: %.2f crossings per update, want %v to %v", what, got, least, 1.5*least)
	}
}

// bridge returns the two ends of the link that carries the next update of n to the zone to.
func (z *zoned) bridge(n *sim.Node, to string) (near, far *sim.Node) {
	z.t.Helper()
	z.writes++
	self := n.Engine().Self()
	sent := map[*sim.Node]uint64{}
	for _, o := range z.running() {
		sent[o] = o.Engine().Stats().LiveSent
	}
	put(z.t, z.Sim, n, fmt.Sprint(z.writes), "v")
	for i := 0; far == nil && i < 1000; i++ {
		run(z.t, z.Sim, localDelay/2)
		for _, o := range z.running() {
			if o.Zone() == to && o.Vector().Version(self) == n.Vector().Version(self) {
				far = o
			}
		}
	}
	near = n
	for _, o := range z.running() {
		if o != n && o.Zone() == n.Zone() && o.Engine().Stats().LiveSent > sent[o] {
			near = o
		}
	}
	if far == nil {
		z.t.Fatalf("an update of %s has not reached zone %s", n.Name(), to)
	}
	return near, far
}

// An update reaches the writer's zone without leaving it, and enters each other zone about once.
func TestZonesAreEnteredOnce(t *testing.T) {
	t.Parallel()
	for _, sizes := range [][]int{{1, 1}, {1, 1, 1}, {2, 1}, {2, 2, 2}, {3, 3, 3}, {1, 2, 3, 4, 8}, {18, 1}} {
		t.Run(fmt.Sprint(sizes), func(t *testing.T) {
			t.Parallel()
			z := startZoned(t, 0, sizes...)
			z.wantDirect("first updates", len(sizes), z.Nodes(), max(len(z.Nodes()), 20))
			z.wantDirect("all write", len(sizes), z.Nodes(), 50)
			z.wantDirect("one writes", len(sizes), z.Nodes()[:1], 50)
		})
	}
}

// When a bridge fails or cannot be used, another one takes over. It stands down after the repair.
func TestBridgesFailOver(t *testing.T) {
	t.Parallel()
	blocked := func(nodes ...*sim.Node) sim.Cut { // from other zones
		return func(from, to string) bool {
			return from[0] != to[0] && slices.ContainsFunc(nodes, func(n *sim.Node) bool { return n.Name() == from || n.Name() == to })
		}
	}
	for name, fault := range map[string]func(z *zoned, near, far *sim.Node){
		"crash": func(z *zoned, near, _ *sim.Node) { z.Crash(near) },
		"leave": func(z *zoned, near, _ *sim.Node) { z.Leave(near) },
		"link cut": func(z *zoned, near, far *sim.Node) {
			z.Cut(func(from, to string) bool { return from == near.Name() && to == far.Name() })
		},
		"one end blocked":   func(z *zoned, near, _ *sim.Node) { z.Cut(blocked(near)) },
		"both ends blocked": func(z *zoned, near, far *sim.Node) { z.Cut(blocked(near, far)) },
	} {
		for _, sizes := range [][]int{{2, 2}, {4, 3, 2}, {17, 2}} {
			if sizes[0] > 16 && name != "one end blocked" {
				continue // one fault is enough for a zone with broadcast trees
			}
			t.Run(fmt.Sprint(name, sizes), func(t *testing.T) {
				t.Parallel()
				z := startZoned(t, 0, sizes...)
				z.wantDirect("before", len(sizes), z.Nodes(), 25)
				near, far := z.bridge(z.Node("a0"), "b")
				fault(z, near, far)
				run(t, z.Sim, 500*time.Millisecond)
				z.wantDirect("during the fault", len(sizes), z.running(), 50)
				if z.Heal(); !near.Up() {
					z.Restart(near, false)
				}
				run(t, z.Sim, 5*time.Second)
				z.wantDirect("after the repair", len(sizes), z.running(), 50)
			})
		}
	}
}

// A bridge that is cut off from its own zone does not keep updates from entering or leaving it.
func TestBridgeCutOffFromItsZone(t *testing.T) {
	t.Parallel()
	z := startZoned(t, 0, 4, 4)
	near, _ := z.bridge(z.Node("a0"), "b")
	z.Cut(func(from, to string) bool { return from[0] == to[0] && (from == near.Name() || to == near.Name()) })
	run(t, z.Sim, 500*time.Millisecond)
	z.write(z.Nodes()[4:], 40, localLimit, crossDelay+2*localLimit)
}

// Nodes without a zone relay nothing in a small cluster. Updates still reach all nodes over links.
func TestZonesWithZonelessNodes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		zoneless int
		sizes    []int
		hops     int // the limit, in crossings
	}{{1, []int{1}, 1}, {2, []int{2, 2}, 1}, {1, []int{6, 6, 6}, 3}, {10, []int{5, 5}, 4}, {2, []int{17, 1}, 4}} {
		t.Run(fmt.Sprint(c.zoneless, c.sizes), func(t *testing.T) {
			t.Parallel()
			z := startZoned(t, c.zoneless, c.sizes...)
			nodes := z.Nodes()
			limit := time.Duration(c.hops)*crossDelay + 2*localLimit
			for range 2 {
				t.Log("crossings of writers with a zone:", z.write(nodes[:len(nodes)-c.zoneless], 25, localLimit, limit))
				t.Log("crossings of writers without one:", z.write(nodes[len(nodes)-c.zoneless:], 25, limit, limit))
			}
		})
	}
}

// Rounds cross zones often enough to do without links.
func TestZonesWithoutLinks(t *testing.T) {
	t.Parallel()
	s := start(t, sim.Config{
		Seed: 1, Nodes: 12, Engine: engine.Config{ReportInterval: time.Second}, CrossZone: sim.Constant(crossDelay),
		ZoneOf: func(node string) string { return fmt.Sprint(node[len(node)-1] % 3) },
	})
	run(t, s, 10*time.Second)
	put(t, s, s.Node("n0"), "k", "v")
	converge(t, s, time.Second)
	remove(t, s, s.Node("n1"), "k")
	run(t, s, 30*time.Second)
	if got := s.Counts()["tombstone collected"]; got != 12 {
		t.Errorf("%d nodes collected the tombstone within 30 s, want 12", got)
	}
}

// A path with limited bandwidth takes as long as its bytes need, with live links or without.
func TestBandwidth(t *testing.T) {
	t.Parallel()
	const keys, size, bitsPerSecond = 10, 1000, 400_000
	const least = keys * size * 8 * time.Second / bitsPerSecond
	for _, live := range []sim.Delay{nil, sim.Constant(0)} {
		s := start(t, sim.Config{Seed: 1, Nodes: 2, Link: sim.Link{Bandwidth: bitsPerSecond}, Live: live})
		run(t, s, 5*time.Second)
		for i := range keys {
			put(t, s, s.Node("n0"), fmt.Sprint(i), string(make([]byte, size)))
		}
		if took := converge(t, s, 0); took < least || took > 2*least {
			t.Errorf("live links: %t: the transfer took %v, want %v to %v", live != nil, took, least, 2*least)
		}
	}
	for _, l := range []sim.Link{{Bandwidth: -1}, {MaxQueue: -1}} {
		if _, err := sim.New(sim.Config{Link: l}); err == nil {
			t.Errorf("New with the link %+v succeeded, want an error", l)
		}
	}
}
