package engine_test

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Updates that a resync finds dead are removed only once the node has reached the peer's vector.
// Until then, their successors may be missing (R9).
func TestDeadWaitsForWhatThePeerKnew(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	w.mustWrite(n, "s", "first", "value")
	w.mustWrite(n, "s", "second", "value")
	self, other := n.e.Self(), clock.Replica{Node: "other", Epoch: 1}
	n.e.FindDead([]engine.DigestEntry{known(other, 2)}, clock.Dot{Replica: self, Version: 1})
	for v, want := range []clock.Version{1, 1, 2} { // the first retained version
		if v > 0 {
			u := updateOf(other, clock.Version(v), "k")
			w.all[clock.Dot{Replica: other, Version: clock.Version(v)}] = u
			m := fin(7, batch(other, u))
			m.From = other
			give(t, w, n, m)
		}
		if got := n.e.Retained(self); len(got) != 3-int(want) || got[0].Version != want {
			t.Errorf("at version %d of the other replica: %d updates are retained, want those from version %d on", v, len(got), want)
		}
	}
}
