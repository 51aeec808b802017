//go:build long

package engine_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// probeTimeout is how long a source may take to answer a probe on a fast network.
const probeTimeout = 250 * time.Millisecond

// A treeWorld has no rounds, and these links. The trees of both writers reach child through relay,
// so the link from detour is pruned.
//
//	a, b --- relay ----------- child --- leaf
//	a, b --- side --- detour --- child
type treeWorld struct {
	*world
	a, b, relay, side, detour, child, leaf *node

	probes, grafts int // the messages that were sent since the trees were built
	keys           int
}

// newTreeWorld returns a world whose trees are built. prepare may be nil, and runs before that.
func newTreeWorld(t *testing.T, prepare func(*treeWorld)) *treeWorld {
	const never = 1000 * time.Hour
	w := &treeWorld{world: newWorld(t, 1, 7, engine.Config{Interval: never, MinInterval: never, Mesh: 2})}
	n := w.nodes
	w.a, w.b, w.relay, w.side, w.detour, w.child, w.leaf = n[0], n[1], n[2], n[3], n[4], n[5], n[6]
	if prepare != nil {
		prepare(w)
	}
	for _, from := range n { // the nodes learn each other's clocks
		for _, to := range n {
			if from != to {
				w.meet(from, to)
			}
		}
	}

	w.pipes = map[[2]string]*pipe{}
	for _, l := range [][2]*node{
		{w.a, w.relay}, {w.b, w.relay}, {w.relay, w.child}, {w.child, w.leaf},
		{w.a, w.side}, {w.b, w.side}, {w.side, w.detour}, {w.detour, w.child},
	} {
		w.addLink(l[0], l[1])
	}
	w.advance(time.Minute)
	for range 3 {
		w.writeBy(w.a)
		w.writeBy(w.b)
	}
	w.advance(time.Second)
	if !w.equal() {
		t.Fatal("the writes that build the trees have not reached all nodes")
	}

	w.intercept = func(m *message.Message, _ *delivery) bool {
		switch {
		case isProbe(m):
			w.probes++
		case m.Kind == message.Graft:
			w.grafts++
		}
		return true
	}
	return w
}

func isProbe(m *message.Message) bool { return m.Kind == message.Live && m.Exchange == 1<<62 }

func (w *treeWorld) addLink(a, b *node) {
	w.pipes[[2]string{a.name, b.name}] = &pipe{from: a.name, to: b.name}
	w.pipes[[2]string{b.name, a.name}] = &pipe{from: b.name, to: a.name}
	w.link(a, b, true)
	w.link(b, a, true)
}

func (w *treeWorld) writeBy(n *node) {
	w.keys++
	w.mustWrite(n, "s", fmt.Sprint(w.keys), "v")
	w.advance(time.Millisecond)
}

func (w *treeWorld) meet(n, peer *node) {
	w.send(n, n.e.Meet(w.clock(n), peer.name))
	w.advance(time.Millisecond)
}

// tickAfter lets time pass, and then gives all nodes an event, as any message or round would.
func (w *treeWorld) tickAfter(d time.Duration) {
	w.advance(d)
	for _, n := range w.nodes {
		if n.up {
			w.finishEvent(n, w.vector(n), nil, n.e.Tick(w.clock(n)))
		}
	}
	w.advance(time.Millisecond)
}

func (w *treeWorld) wantSent(probes, grafts int) {
	w.t.Helper()
	if w.probes != probes || w.grafts != grafts {
		w.t.Errorf("got %d probes and %d GRAFTs, want %d and %d", w.probes, w.grafts, probes, grafts)
	}
}

// wantPrompt checks that links alone deliver the next writes of both writers to leaf.
func (w *treeWorld) wantPrompt() {
	w.t.Helper()
	for _, writer := range []*node{w.b, w.a, w.b, w.a} {
		w.writeBy(writer)
		if w.leaf.lacks(writer) > 0 {
			w.t.Fatalf("a write by %s waits for a round", writer.name)
		}
	}
}

// forEachSkew runs f in a world with correct clocks, and in worlds in which one clock is wrong.
func forEachSkew(t *testing.T, f func(*treeWorld)) {
	t.Run("right clocks", func(t *testing.T) { f(newTreeWorld(t, nil)) })
	for _, skew := range []time.Duration{5 * time.Second, -5 * time.Second, 3 * time.Hour, -3 * time.Hour} {
		for i, role := range []string{"writer", "partner", "receiver"} {
			t.Run(fmt.Sprint(role, " off by ", skew), func(t *testing.T) {
				f(newTreeWorld(t, func(w *treeWorld) { []*node{w.a, w.side, w.child}[i].skew = skew }))
			})
		}
	}
}

// One exchange with one writer's update replaces a silent relay in the trees of all writers.
func TestSilentRelayIsReplaced(t *testing.T) {
	t.Parallel()
	forEachSkew(t, func(w *treeWorld) {
		w.crash(w.relay)
		w.writeBy(w.a)
		w.meet(w.child, w.side)
		w.tickAfter(probeTimeout - 10*time.Millisecond)
		w.wantSent(1, 0)

		w.tickAfter(10 * time.Millisecond)
		w.wantSent(1, 1)
		w.wantPrompt()
		w.wantSent(1, 1)
	})
}

// An exchange anywhere behind a silent relay is enough, because its updates travel up the tree. The
// node that passes them up must not become the source.
func TestExchangeOfChildRevealsSilentRelay(t *testing.T) {
	t.Parallel()
	w := newTreeWorld(t, nil)
	w.crash(w.relay)
	w.writeBy(w.a)
	w.meet(w.leaf, w.side)
	w.wantSent(2, 0) // leaf probes child, and child probes relay

	for _, n := range []*node{w.leaf, w.child, w.leaf} { // leaf is first three times in all
		w.writeBy(w.a)
		w.meet(n, w.side)
	}
	w.tickAfter(probeTimeout)
	w.wantPrompt()
}

// Any message ends an overdue probe, so a node does not wait for its next round.
func TestMessageEndsProbe(t *testing.T) {
	t.Parallel()
	w := newTreeWorld(t, nil)
	w.crash(w.relay)
	w.writeBy(w.a)
	w.meet(w.child, w.side)
	w.advance(probeTimeout)
	w.meet(w.leaf, w.child)
	w.wantSent(1, 1)
}

// The updates of a slow writer are late, but their relay answers.
func TestSlowWriterCausesNoGraft(t *testing.T) {
	t.Parallel()
	forEachSkew(t, func(w *treeWorld) {
		w.pipe(w.a, w.relay).stalled = true
		w.writeBy(w.a)
		w.advance(3 * time.Second)
		w.meet(w.child, w.side)
		w.tickAfter(3 * time.Second)
		w.wantSent(1, 0)
	})
}

// A writer whose line is so slow that it could not answer is not probed, because no other route
// avoids that line.
func TestWriterIsNotProbed(t *testing.T) {
	t.Parallel()
	w := newTreeWorld(t, nil)
	w.addLink(w.side, w.relay)
	w.advance(time.Second)
	w.pipe(w.a, w.relay).stalled = true
	w.isolate(w.a)
	w.writeBy(w.a)
	wantSameVector(t, w.a, w.relay)
	w.tickAfter(3 * time.Second)
	w.wantSent(0, 0)
}

// A relay that stalls briefly keeps its place.
func TestLateAnswerCausesNoGraft(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ roundTrip, stall time.Duration }{
		{0, probeTimeout - 20*time.Millisecond},
		{200 * time.Millisecond, 700 * time.Millisecond},
	} {
		w := newTreeWorld(t, nil)
		w.lag = func(from, _ string, _ bool) time.Duration {
			switch from {
			case w.relay.name:
				return c.stall
			case w.side.name:
				return c.roundTrip
			}
			return 0
		}
		w.pipe(w.a, w.relay).stalled = true
		w.writeBy(w.a)
		w.meet(w.child, w.side)
		for range 100 {
			w.tickAfter(10 * time.Millisecond)
		}
		w.wantSent(1, 0)
	}
}

// Exchanges between healthy nodes cause no probes, unless they overtake a tree, and never a GRAFT.
func TestHealthyTreeCausesNoGraft(t *testing.T) {
	t.Parallel()
	forEachSkew(t, func(w *treeWorld) {
		w.writeBy(w.a)
		w.meet(w.child, w.side)
		w.tickAfter(time.Minute)
		w.wantSent(0, 0)

		w.faults.delay = 100 * time.Millisecond
		w.mustWrite(w.a, "s", "overtaken", "v")
		w.faults.delay = 0
		w.meet(w.child, w.a)
		w.tickAfter(time.Minute)
		w.wantSent(1, 0)
	})
}

// With ordinary rounds, each zone routes around its silent relay, and each write still crosses
// between the zones once.
func TestSilentRelaysInZones(t *testing.T) {
	t.Parallel()
	w := newZonedWorld(t, 1, engine.Config{Mesh: 4})
	east, west := w.addZone("east", 12), w.addZone("west", 12)
	w.openLinks()
	w.run(10 * time.Second)
	writers := east[:2]
	writeFor := func(d time.Duration) (writes int) {
		for end := w.now.Add(d); w.now.Before(end); writes++ {
			w.insert(writers[writes%2], 1, 1)
			w.run(100 * time.Millisecond)
		}
		return writes
	}
	writeFor(2 * time.Second)

	// In each zone, silence the busiest relay that is not a bridge.
	for _, zone := range [][]*node{east[2:], west} {
		relays := slices.DeleteFunc(slices.Clone(zone), func(n *node) bool {
			isRemoteLink := func(o *node) bool { return o.cfg.Zone != n.cfg.Zone && w.pipe(n, o) != nil }
			return slices.ContainsFunc(w.nodes, isRemoteLink)
		})
		w.crash(busiest(relays))
	}
	var probes, crossings, copies int
	w.onSend = func(r route, d *delivery) {
		m, err := w.codec.Decode(slices.Clone(d.bytes))
		if err != nil {
			t.Fatal(err)
		}
		isTreeGraft := m.Kind == message.Graft && slices.ContainsFunc(m.Digest.Entries, func(d message.DigestEntry) bool {
			return d.Replica.Epoch != 0 // unlike a bridge's claim
		})
		switch {
		case !r.crossesZones():
			if isProbe(m) {
				probes++
			}
		case isProbe(m), isTreeGraft:
			crossings++
		case m.Kind == message.Live:
			for i := range m.Batches {
				copies += len(m.Batches[i].Updates)
			}
		}
	}
	writes := writeFor(9 * time.Second) // a node that gets no other messages needs two relaxed rounds
	if probes == 0 || crossings > 0 || copies != writes {
		t.Errorf("got %d probes within zones, want some; between zones, got %d probes and GRAFTs, want 0, and %d updates, want %d",
			probes, crossings, copies, writes)
	}
	before := w.liveApplied()
	writes = writeFor(time.Second)
	if got, want := w.liveApplied()-before, uint64(writes*(len(w.nodes)-3)); got != want {
		t.Errorf("links delivered %d updates after the repair, want %d", got, want)
	}
}

// busiest returns the node that has sent the most live updates.
func busiest(nodes []*node) *node {
	return slices.MaxFunc(nodes, func(a, b *node) int { return cmp.Compare(a.e.Stats().LiveSent, b.e.Stats().LiveSent) })
}

// More rounds would add to the load on a slow writer, so a probe leaves relaxed rounds as they are.
func TestProbeHurriesNoRound(t *testing.T) {
	t.Parallel()
	w := newLinkedWorld(t, 1, 20, engine.Config{MaxInterval: time.Hour})
	w.skipChecks = true // for speed
	writer := w.nodes[0]
	for i := range 3 {
		w.mustWrite(writer, "s", fmt.Sprint(i), "v")
		w.advance(100 * time.Millisecond)
	}
	w.advance(time.Minute)
	for _, n := range w.nodes {
		if p := w.pipe(writer, n); p != nil {
			p.stalled = true
		}
	}
	w.mustWrite(writer, "s", "late", "v")

	probes := 0
	w.intercept = func(m *message.Message, _ *delivery) bool {
		if isProbe(m) {
			probes++
		}
		return true
	}
	far := w.nodes[1+slices.IndexFunc(w.nodes[1:], func(n *node) bool { return w.pipe(writer, n) == nil })]
	due := far.due()
	w.send(far, far.e.Meet(w.clock(far), writer.name))
	w.advance(time.Millisecond)
	if probes == 0 || far.due().Before(due) {
		t.Errorf("got %d probes, want some; the next round moved by %v, want 0", probes, far.due().Sub(due))
	}
}
