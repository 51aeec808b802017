//go:build long

package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// A write reaches all nodes with one message per link and without a round. No node receives it
// twice.
func TestLiveUpdateArrivesOnce(t *testing.T) {
	t.Parallel()
	const nodes, writes = 8, 120
	w := newLinkedWorld(t, 1, nodes, noRounds)
	w.faults.delay = 20 * time.Millisecond
	rounds := w.exchangesStarted()
	for i := range writes {
		w.mustWrite(w.nodes[w.rng.Intn(nodes)], "s", fmt.Sprint("k", i), "v")
		w.advance(time.Duration(w.rng.Int63n(int64(2 * time.Millisecond))))
	}
	w.advance(50 * time.Millisecond)
	if !w.equal() {
		t.Error("the nodes did not converge")
	}
	for _, f := range []struct {
		desc string
		got  uint64
		want uint64
	}{
		{"exchanges", w.exchangesStarted() - rounds, 0},
		{"new updates", w.liveApplied(), writes * (nodes - 1)},
		{"duplicate updates", w.liveRedundant(), 0},
	} {
		if f.got != f.want {
			t.Errorf("%d %s, want %d", f.got, f.desc, f.want)
		}
	}
}

// Concurrent writes to the same keys leave holes that other writers close. No live message makes a
// node dirty (see checkLive), and the nodes converge.
func TestLiveContention(t *testing.T) {
	t.Parallel()
	for seed := range randomSeeds {
		w := newLinkedWorld(t, seed, 5, engine.Config{})
		w.faults.delay = 10 * time.Millisecond
		for range 200 {
			w.mustWrite(w.nodes[w.rng.Intn(5)], "s", fmt.Sprint("k", w.rng.Intn(4)), fmt.Sprint(w.rng.Int()))
			w.advance(time.Duration(w.rng.Int63n(int64(2 * time.Millisecond))))
		}
		w.converge(3 * time.Second)
	}
}

// A broken link loses the messages in flight. The exchange at the start of the next link recovers
// them.
func TestLiveBrokenLink(t *testing.T) {
	t.Parallel()
	for seed := range randomSeeds {
		w := newLinkedWorld(t, seed, 4, noRounds)
		w.faults.delay = 10 * time.Millisecond
		for i := range 100 {
			w.mustWrite(w.nodes[w.rng.Intn(4)], "s", fmt.Sprint("k", i), "v")
			w.advance(time.Duration(w.rng.Int63n(int64(2 * time.Millisecond))))
			if i%10 == 9 {
				a := w.rng.Intn(4)
				w.reconnect(w.nodes[a], w.nodes[(a+1+w.rng.Intn(3))%4])
			}
		}
		w.converge(time.Second)
	}
}

// If a live peer has no link, rounds deliver updates as quickly as in a cluster without links.
func TestLivePeerWithoutLink(t *testing.T) {
	t.Parallel()
	w := newLinkedWorld(t, 1, 3, engine.Config{})
	a, b := w.nodes[0], w.nodes[1]
	w.advance(20 * time.Second) // idle
	w.link(a, b, false)
	w.link(b, a, false)
	w.mustWrite(a, "s", "k", "v")
	if took := w.converge(time.Second); took > 200*time.Millisecond {
		t.Errorf("converged after %v, want at most 200ms", took)
	}
}

// A peer that does not read is sent at most one window. Further updates wait in the log, where they
// can be superseded. When the peer reads again, it receives the latest values without open holes.
func TestLiveWindow(t *testing.T) {
	t.Parallel()
	const keys, writes = 100, 1_500
	w := newLinkedWorld(t, 1, 3, noRounds)
	w.skipChecks = true // for speed
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	x := w.pipe(a, b)
	x.stalled = true
	before := x.delivered
	for i := range writes {
		w.mustWrite(a, "s", fmt.Sprint("k", i%keys), fmt.Sprint(i))
		w.advance(10 * time.Microsecond)
	}
	if !sameVector(c, a) {
		t.Error("the stalled link blocked another link")
	}
	x.stalled = false
	w.advance(3 * time.Second)
	if !w.equal() {
		t.Fatalf("vectors differ: %v and %v", a.e.Vector(), b.e.Vector())
	}
	if got := x.delivered - before; got > 4 {
		t.Errorf("the link carried %d messages, want at most 4", got)
	}
	if got := b.e.Stats().LiveApplied; got > 2*keys+10 {
		t.Errorf("%d updates arrived, want the latest for each of %d keys, plus those in flight", got, keys)
	}
}

// overwrite makes every node overwrite one of its ten keys each millisecond, for the duration d.
func (w *world) overwrite(d time.Duration) {
	for i := range int(d / time.Millisecond) {
		for _, n := range w.nodes {
			w.mustWrite(n, "s", fmt.Sprint(n.name, i%10), fmt.Sprint(i))
		}
		w.advance(time.Millisecond)
	}
}

// Rounds do not resend updates that links deliver, and leaving them out causes no open holes.
func TestRoundsSkipLiveUpdates(t *testing.T) {
	t.Parallel()
	w := newLinkedWorld(t, 1, 4, engine.Config{Interval: 200 * time.Millisecond})
	w.skipChecks = true // for speed
	w.faults.delay = 10 * time.Millisecond
	w.overwrite(300 * time.Millisecond)
	exchanges := func(s engine.Stats) uint64 { return s.Exchanges.Started }
	live := func(s engine.Stats) uint64 { return s.LiveApplied }
	others := func(s engine.Stats) uint64 {
		return s.OpenHoles + s.UpdatesRedundant + s.UpdatesApplied - s.LiveApplied
	}
	rounds, added, more := w.sum(exchanges), w.sum(live), w.sum(others)
	w.overwrite(500 * time.Millisecond)
	if n := w.sum(exchanges) - rounds; n < 8 {
		t.Errorf("there were %d rounds, want at least 8", n)
	}
	if n := w.sum(live) - added; n < 1000 {
		t.Errorf("%d updates came over links, want at least 1000", n)
	}
	if n := w.sum(others) - more; n > 0 {
		t.Errorf("rounds delivered %d updates and open holes, want 0", n)
	}
	w.converge(time.Second)
}

// If a link silently loses a writer's last update, rounds deliver it once the writer has gone
// quiet.
func TestRoundsRecoverLostLiveUpdates(t *testing.T) {
	t.Parallel()
	const interval = 50 * time.Millisecond
	w := newLinkedWorld(t, 1, 3, engine.Config{Interval: interval})
	w.faults.delay = 2 * time.Millisecond
	a, b := w.nodes[0], w.nodes[1]
	w.overwrite(100 * time.Millisecond)
	x := w.pipe(a, b)
	w.mustWrite(a, "s", "last", "v")
	x.generation++ // silently lose the message in flight
	x.busy = true
	w.advance(10 * time.Millisecond)
	if w.equal() {
		t.Fatal("the link delivered the message that should have been lost")
	}
	w.advance(8 * interval)
	if !w.equal() {
		t.Error("rounds did not deliver the update that the link lost")
	}
}
