package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// When an update must wait for a dependency, the vector advances to just before it, including
// holes. This avoids a deadlock if an update depends on a superseded update of its own replica, or
// if two replicas depend on each other's superseded updates.
func TestWaitingUpdateStopsJustBeforeIt(t *testing.T) {
	t.Parallel()
	r1, r2 := clock.Replica{Node: "r1"}, clock.Replica{Node: "r2"}
	after := func(u *model.Update, d ...clock.Dot) *model.Update { u.Deps = clock.NewDots(d); return u }
	for name, batches := range map[string][]engine.Batch{
		"own":    {batch(r1, after(updateOf(r1, 2, "k"), clock.Dot{Replica: r1, Version: 1}))},
		"mutual": {batch(r1, after(updateOf(r1, 4, "k"), clock.Dot{Replica: r2, Version: 1})), batch(r2, after(updateOf(r2, 2, "j"), clock.Dot{Replica: r1, Version: 3}))},
	} {
		w := newWorld(t, 1, 1, engine.Config{})
		n := w.nodes[0]
		for i := range uint64(5) {
			x := 10 + i
			give(t, w, n, syn(x, known(r1, batches[0].Through), known(r2, 2)))
			give(t, w, n, fin(x, batches...))
			w.now = w.now.Add(2 * time.Second)
		}
		if got, want := n.e.Vector().Version(r1), batches[0].Through; got != want {
			t.Errorf("%s: V is %d, want %d", name, got, want)
		}
	}
}

// One exchange transfers a snapshot of many replicas, without resending completed ones (R5).
func TestSnapshotOfManyReplicas(t *testing.T) {
	t.Parallel()
	w, p, x := dirtyFor(t, 4*time.Second, 2, tiny)
	for i := range 60 {
		r := clock.Replica{Node: fmt.Sprintf("replica-%04d", i), Epoch: 1_700_000_000_000}
		b := batch(r, updateOf(r, 1, fmt.Sprint("a", i)), updateOf(r, 2, fmt.Sprint("b", i)))
		for _, u := range b.Updates {
			w.know(u)
		}
		give(t, w, p, message(engine.Push, 1, b))
	}
	p.e.SetPeer(w.now, "x", engine.PeerRemoved)
	x.e.SetPeer(w.now, "p", engine.PeerAlive)
	w.until(10*time.Second, "x knows all", func() bool { return x.e.Vector().Compare(p.e.Vector()) == clock.Equal })
	if s := x.e.Stats(); s.Exchanges.Started != 1 || s.UpdatesRedundant > 10 {
		t.Errorf("got %d duplicate updates and exchanges %+v, want at most 10 in one exchange", s.UpdatesRedundant, s.Exchanges)
	}
}

// Two incarnations of a node whose wall clock stepped back choose different epochs, because the
// first one's updates may still be in flight (R1).
func TestNewEpochsOfTwoLivesDiffer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	later := clock.Replica{Node: n.name, Epoch: n.e.Self().Epoch + 60_000}
	taken := map[clock.Replica]bool{}
	for i := range 3 {
		give(t, w, n, syn(uint64(i+1), known(later, 5)))
		if taken[n.e.Self()] {
			t.Errorf("incarnation %d reuses the ID %v", i+1, n.e.Self())
		}
		taken[n.e.Self()] = true
		w.mustWrite(n, "s", "k", fmt.Sprint(i))
		w.now = w.now.Add(time.Second)
		n = w.restart(n, uint64(w.now.UnixMilli()))
	}
}

// Incarnations whose wall clock stepped back to the same millisecond usually choose different
// epochs, even if they never learn of each other (R1).
func TestNewEpochIsNotTheClocks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	first := n.e.Self().Epoch
	w.now = w.now.Add(time.Minute)
	taken := map[uint64]bool{}
	for i := range 20 {
		give(t, w, n, syn(uint64(i+1), known(n.e.Self(), 5)))
		taken[n.e.Self().Epoch] = true
		n = w.restart(n, first)
	}
	if len(taken) < 10 {
		t.Errorf("20 incarnations chose %d distinct epochs, want at least 10: %v", len(taken), taken)
	}
}

// An update that waits for a dependency is held until that arrives, so it cannot use up a small
// budget again and again.
func TestWaitingUpdateMakesRoom(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{Budget: 1, Order: engine.Span})
	a := w.nodes[0]
	first, then := clock.Replica{Node: "first"}, clock.Replica{Node: "then"}
	waits := []*model.Update{updateOf(then, 1, "k1"), updateOf(then, 2, "k2"), updateOf(then, 3, "k3")}
	waits[0].Deps = clock.NewDots([]clock.Dot{{Replica: first, Version: 1}})
	for _, b := range []engine.Batch{batch(first, updateOf(first, 1, "j")), batch(then, waits...)} {
		for _, u := range b.Updates {
			w.know(u)
		}
		give(t, w, a, message(engine.Push, 1, b))
	}
	w.add("b")
	w.announce()
	w.converge(20 * time.Second)
}

// A dependency on a retired incarnation may be gone, so it is awaited only for Timeout. Each update
// gets its own timeout, regardless of how long earlier updates waited.
func TestEachUpdateWaitsForWhatItBuildsOn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{Timeout: time.Second})
	n := w.nodes[0]
	living, retired, r := clock.Replica{Node: "living"}, clock.Replica{Node: "over", Epoch: 1}, clock.Replica{Node: "r"}
	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	one, two := updateOf(r, 1, "k1"), updateOf(r, 2, "k2")
	one.Deps, two.Deps = clock.NewDots([]clock.Dot{{Replica: living, Version: 1}}), clock.NewDots([]clock.Dot{{Replica: retired, Version: 1}})
	exchange := uint64(0)
	knows := func(want clock.Version, why string, batches ...engine.Batch) {
		t.Helper()
		exchange++
		m := message(engine.Push, exchange, batches...)
		m.Retired = []engine.Retirement{{Node: retired.Node, Gone: retired.Epoch + 1}}
		give(t, w, n, m)
		if got := n.e.Vector().Version(r); got != want {
			t.Fatalf("%s: got version %d, want %d", why, got, want)
		}
	}
	knows(0, "the first one waits", batch(r, one, two))
	w.now = w.now.Add(2 * time.Second)
	knows(1, "the first dependency has arrived", batch(living, updateOf(living, 1, "j")), batch(r, one, two))
	w.now = w.now.Add(time.Second / 2)
	knows(1, "the second one waits", batch(r, one, two))
	w.now = w.now.Add(time.Second)
	knows(2, "the second dependency has timed out", batch(r, one, two))
}
