//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// addLink opens a link between a and b.
func (w *world) addLink(a, b *node) {
	w.pipes[[2]string{a.name, b.name}] = &pipe{from: a.name, to: b.name}
	w.pipes[[2]string{b.name, a.name}] = &pipe{from: b.name, to: a.name}
	w.link(a, b, true)
	w.link(b, a, true)
}

// The sender resets a link that its peer still trusts, as after a full queue. The update that the
// link has lost must not wait until that trust ends.
func TestLinkResetAtOneEnd(t *testing.T) {
	t.Parallel()
	w := newLinkedWorld(t, 1, 2, engine.Config{})
	a, b := w.nodes[0], w.nodes[1]
	w.mustWrite(a, "s", "delivered", "v")
	w.advance(10 * time.Millisecond)

	w.pipe(a, b).busy = true
	w.mustWrite(a, "s", "unsent", "v")
	w.link(a, b, true)
	w.pipe(a, b).busy = false

	w.advance(10 * time.Millisecond)
	if !w.equal() {
		t.Error("the peer lacks the update that the link lost")
	}
}

// A relay replaces a writer's first update, and so can only announce it. Each node on the rest of
// the path fetches it, and passes the announcement on. None waits for a round.
func TestReplacedWriteCrossesTree(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 6, engine.Config{Interval: time.Hour, MinInterval: time.Hour, Mesh: 2})
	w.advance(10 * time.Second)
	loser, winner, relay := w.nodes[0], w.nodes[1], w.nodes[2]
	edges := [][2]*node{{loser, relay}, {winner, relay}, {relay, w.nodes[3]}, {w.nodes[3], w.nodes[4]}, {w.nodes[4], w.nodes[5]}}
	w.pipes = map[[2]string]*pipe{}
	for _, edge := range edges {
		w.addLink(edge[0], edge[1])
	}
	w.advance(10 * time.Second)

	w.pipe(loser, relay).busy = true
	w.mustWrite(loser, "s", "shared", "earlier")
	w.advance(time.Millisecond)
	w.mustWrite(winner, "s", "shared", "later")
	w.pipe(relay, loser).busy = true
	w.advance(100 * time.Millisecond)

	w.pipe(loser, relay).busy = false
	w.feed(loser)
	w.advance(100 * time.Millisecond)
	for _, n := range w.nodes {
		if got := w.vector(n).Version(loser.e.Self()); got != 1 {
			t.Errorf("%s has version %d of the replaced writer, want 1", n.name, got)
		}
	}
}

// The link comes up at one end first, and that node's exchange ends just before the other writes.
func TestWriteBetweenExchangeAndLink(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{Interval: time.Hour, MinInterval: time.Hour})
	w.advance(10 * time.Second)
	a, b := w.nodes[0], w.nodes[1]
	w.pipes = map[[2]string]*pipe{
		{a.name, b.name}: {from: a.name, to: b.name},
		{b.name, a.name}: {from: b.name, to: a.name},
	}

	w.link(a, b, true)
	w.advance(time.Millisecond)
	w.mustWrite(b, "s", "k", "v")
	w.link(b, a, true)

	w.advance(10 * time.Millisecond)
	if !w.equal() {
		t.Error("the peer lacks the write")
	}
}

// Two of three members have so many stream peers that they prune duplicates. The third relays
// nothing, so the tree of its writes does not work for a device's first write.
func TestFirstWriteOfDeviceReachesMesh(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, engine.Config{Interval: time.Hour, MinInterval: time.Hour, Mesh: 3})
	w.connect()
	plain := w.nodes[2]
	var device *node
	for _, server := range w.nodes[:2] {
		device = w.add("device-of-" + server.name)
		server.e.SetGuest(w.now, device.name, true)
		device.e.SetGuest(w.now, server.name, true)
		w.addLink(server, device)
	}
	w.advance(10 * time.Second)

	for _, key := range []string{"first", "second", "third"} {
		w.mustWrite(plain, "s", key, "v")
		w.advance(100 * time.Millisecond)
	}
	w.mustWrite(device, "s", "k", "v")
	w.advance(100 * time.Millisecond)
	for _, n := range w.nodes {
		if got := w.vector(n).Version(device.e.Self()); got != 1 {
			t.Errorf("%s has version %d of the device, want 1", n.name, got)
		}
	}
}

// newZonePair returns a writer, and its linked peer in another zone.
func newZonePair(t *testing.T, cfg engine.Config) (w *zonedWorld, writer, peer *node) {
	w = newZonedWorld(t, 1, cfg)
	writer = w.addZone("a", 1)[0]
	peer = w.addZone("b", 1)[0]
	w.openLinks()
	w.run(10 * time.Second)
	w.insert(writer, 1, 1)
	w.run(time.Second)
	return w, writer, peer
}

// breakLink makes the link lose a write, and cuts off all messages but those that Feed returns.
func (w *zonedWorld) breakLink(writer, peer *node) {
	w.insert(writer, 1, 1)
	w.cutRoutes(func(route) bool { return true })
	w.replaceLink(writer, peer)
}

// A link between zones breaks, and the first repair is lost too. The link skips the next write, but
// the peer must not have to wait for a round.
func TestSkippedWriteRevealsGap(t *testing.T) {
	t.Parallel()
	w, writer, peer := newZonePair(t, engine.Config{Interval: time.Hour, MinInterval: time.Hour})
	w.breakLink(writer, peer)
	w.run(time.Second)
	gaps := peer.e.Stats().LiveGaps

	w.insert(writer, 1, 1)
	w.run(2 * remoteDelay)
	if got := peer.e.Stats().LiveGaps - gaps; got != 1 {
		t.Errorf("the peer noticed %d gaps, want 1", got)
	}
}

// The peer never closes its gap, and never reports its version, so the link never counts as slow.
func TestGapAnnouncementsBackOff(t *testing.T) {
	t.Parallel()
	w, writer, peer := newZonePair(t, engine.Config{})
	w.breakLink(writer, peer)
	countMessages := func(writes int) int {
		before := w.pipe(writer, peer).delivered
		for range writes {
			w.insert(writer, 1, 1)
			w.run(10 * time.Millisecond)
		}
		return w.pipe(writer, peer).delivered - before
	}

	if got := countMessages(500); got < 10 || got > 30 {
		t.Errorf("the link carried %d messages in the gap's first 5 s, want 10 to 30", got)
	}
	if got := countMessages(500); got < 4 || got > 6 {
		t.Errorf("the link carried %d messages in the next 5 s, want about 5", got)
	}

	w.cut = nil
	w.converge(time.Minute)
	before := peer.e.Stats().LiveApplied
	w.insert(writer, 1, 1)
	w.run(2 * remoteDelay)
	if got := peer.e.Stats().LiveApplied - before; got != 1 {
		t.Errorf("after the gap had closed, the link delivered %d updates, want 1", got)
	}
}
