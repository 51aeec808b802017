//go:build long

package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// One silent member that does not refuse connections keeps the sync waiting, so calls to the others
// would be wasted.
func TestSilentMembersAreProbedOneAtATime(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{JoinTimeout: time.Minute})
	e := w.nodes[0].e
	silent := []string{"x", "y", "z"}
	for _, name := range silent {
		e.SetPeer(w.now, name, engine.PeerAlive)
	}
	e.SetStarting(true)
	e.Await(w.now)
	w.advance(10 * time.Second)

	var probed []string
	for range silent {
		if ok, _ := e.Synced(w.now); ok {
			t.Fatalf("synced after refusals from only %v of %v", probed, silent)
		}
		names := e.TakeSilentMembers(w.now)
		if len(names) != 1 {
			t.Fatalf("after refusals from %v, TakeSilentMembers = %v, want one member", probed, names)
		}
		if more := e.TakeSilentMembers(w.now); len(more) > 0 {
			t.Fatalf("before %v has refused, TakeSilentMembers = %v, want none", names, more)
		}
		e.NoteRefusal(names[0])
		probed = append(probed, names[0])
	}

	slices.Sort(probed)
	if ok, _ := e.Synced(w.now); !ok || !slices.Equal(probed, silent) {
		t.Errorf("Synced = %t after refusals from %v, want true after %v", ok, probed, silent)
	}
}
