//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Node b restarts with an earlier epoch and retires node a. Then a takes b for an outdated
// incarnation, and b ignores the digests of a, which name b's later epoch. With no third node to
// tell either of them, a must learn of its retirement from the outdated incarnation and start a new
// one. Otherwise the two would never exchange an update again.
func TestRetirementFromOutdatedIncarnation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{})
	a, b := w.nodes[0], w.nodes[1]
	w.mustWrite(b, "s", "old", "value")
	w.converge(10 * time.Second)

	w.queue = nil
	b = w.restart(b, b.e.Self().Epoch-1000)
	hello := newMessage(message.Push, 1) // tells b the epoch of a, and nothing else
	hello.From = a.e.Self()
	inject(t, w, b, hello)
	w.setPeerState(a, engine.PeerFailed, b)
	if err := b.e.Retire(w.now, a.name); err != nil {
		t.Fatal(err)
	}
	w.announce()

	w.mustWrite(a, "s", "from a", "value")
	w.mustWrite(b, "s", "from b", "value")
	w.converge(time.Minute)
	for _, key := range []string{"old", "from a", "from b"} {
		w.wantEverywhere(key, "value")
	}
}

// Processes with one name that have not heard of each other choose their new epochs from a wide
// range, even if their clocks agree. Two that chose the same epoch would write different updates
// under the same dots.
func TestNewEpochsRarelyCollide(t *testing.T) {
	t.Parallel()
	// With a million possible epochs, about 2 collisions are expected. With 65,536, about 30 are.
	const processes, maxCollisions = 2000, 12
	for name, ahead := range map[string]time.Duration{
		"the known incarnation is ahead of the clock": time.Hour,
		"the known incarnation is behind the clock":   -time.Second,
	} {
		w := newWorld(t, 1, 0, engine.Config{})
		known := clock.Replica{Node: "twin", Epoch: uint64(w.now.Add(ahead).UnixMilli())}
		chosen := map[clock.Replica]bool{}
		for range processes {
			n := w.start(known.Node, known.Epoch-1, w.cfg)
			inject(t, w, n, syn(1, entry(known, 1)))
			chosen[n.e.Self()] = true
		}
		if got := processes - len(chosen); got > maxCollisions {
			t.Errorf("%s: %d of %d processes chose an epoch that another had, want at most %d", name, got, processes, maxCollisions)
		}
	}
}
