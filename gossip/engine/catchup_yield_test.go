//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Zone a writes faster than its line to b can carry, so the catch-up from a never ends. It cannot
// close a gap in the updates of zone c, which a does not reach.
func TestEndlessCatchUpYieldsToThirdZone(t *testing.T) {
	t.Parallel()
	forEachSeed(t, engine.Config{}, func(t *testing.T, w *zonedWorld) {
		const size = 2 * kB
		a := w.addZone("a", 1)[0]
		b := w.addZone("b", 1)[0]
		c := w.addZone("c", 1)[0]
		w.limit(10*size, func(r route) bool { return r.involves(a) })
		w.cutRoutes(func(r route) bool { return !r.involves(b) })
		w.insert(a, 300, size)
		w.openLinks()
		w.until(time.Minute, "the catch-up is flowing", func() bool { return b.e.CatchUp(w.now).Have > 0 })

		w.insert(c, 1, 10)
		w.replaceLink(b, c) // the update is lost
		for range 25 {
			w.insert(a, 15, size)
			w.insert(c, 1, 10)
			w.run(time.Second)
		}

		if got := b.lacks(c); got > 0 {
			t.Errorf("b lacks the last %d updates of c, want none", got)
		}
	})
}

// A node that needs a resync is behind a slow line, so all of its peers seem slow. If it switched
// between them, each would take a new snapshot, and the node would chase the writer.
func TestResyncOnSlowLineKeepsItsSnapshot(t *testing.T) {
	t.Parallel()
	forEachSeed(t, collecting, func(t *testing.T, w *zonedWorld) {
		const (
			keys, size = 150, 2 * kB
			perSecond  = 10 // the number of values that the line carries
			limit      = keys/perSecond*time.Second + 3*time.Second
		)
		writer := w.addZone("a", 3)[0]
		w.addZone("b", 1)
		w.openLinks()
		w.collectDelete(writer)
		w.insert(writer, keys, size)
		w.converge(time.Minute)

		n := w.addZone("a", 1)[0]
		w.limit(perSecond*size, func(r route) bool { return r.to == n })
		w.openLinks()
		began := w.now
		isSynced := func() bool { return n.e.Clean() && len(n.models["s"].byKey) == keys }
		for !isSynced() && w.now.Sub(began) < time.Minute {
			w.overwrite(writer, perSecond*8/10, size)
			w.run(time.Second)
		}

		if took := w.now.Sub(began); took > limit {
			t.Errorf("the new node was not synced for %v, want at most %v", took, limit)
		}
	})
}
