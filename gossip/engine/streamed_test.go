package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// overwrite makes every node overwrite one of its ten keys each millisecond, for the duration d.
func (w *world) overwrite(d time.Duration) {
	for i := range int(d / time.Millisecond) {
		for _, n := range w.nodes {
			w.mustWrite(n, "s", fmt.Sprint(n.name, i%10), fmt.Sprint(i))
		}
		w.pass(time.Millisecond)
	}
}

// Rounds do not resend updates that links deliver, and leaving them out causes no open holes.
func TestRoundsLeaveStreamsOut(t *testing.T) {
	t.Parallel()
	w := linked(t, 1, 4, engine.Config{Interval: 200 * time.Millisecond})
	w.lax = true // for speed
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
func TestRoundsBringWhatStreamsLose(t *testing.T) {
	t.Parallel()
	const interval = 50 * time.Millisecond
	w := linked(t, 1, 3, engine.Config{Interval: interval})
	w.faults.delay = 2 * time.Millisecond
	a, b := w.nodes[0], w.nodes[1]
	w.overwrite(100 * time.Millisecond)
	x := w.lanes[[2]string{a.name, b.name}]
	w.mustWrite(a, "s", "last", "v")
	x.life++ // silently lose the message in flight
	x.busy = true
	w.pass(10 * time.Millisecond)
	if w.equal() {
		t.Fatal("the link delivered the message that should have been lost")
	}
	w.pass(8 * interval)
	if !w.equal() {
		t.Error("rounds did not deliver the update that the link lost")
	}
}
