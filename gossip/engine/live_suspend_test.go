//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A relay forgets its suspensions when its link breaks. The receiver must repeat them, or the live
// updates that it discards leave no room for the backlog.
func TestNewLinkIsSuspendedAgain(t *testing.T) {
	t.Parallel()
	forEachSeed(t, engine.Config{}, func(t *testing.T, w *zonedWorld) {
		const (
			backlog, size = 150, 2 * kB
			perSecond     = 20               // the number of values that the line carries
			limit         = 25 * time.Second // half of the line carries the backlog in 15 s
		)
		near := w.addZone("a", 2)
		receiver := w.addZone("b", 1)[0]
		relay, writer := near[0], near[1]
		w.limit(perSecond*size, route.crossesZones)
		w.cutRoutes(func(r route) bool { return r.crossesZones() && !r.involves(relay) })
		w.insert(writer, backlog, size)
		w.openLinks()
		write := func() { // at half of the line's rate
			w.insert(writer, perSecond/10, size)
			w.run(time.Second / 5)
		}

		began := w.now
		for w.now.Sub(began) < 3*time.Second {
			write()
		}
		w.replaceLink(relay, receiver)
		for receiver.lacks(writer) > perSecond/2 {
			if w.now.Sub(began) > limit {
				t.Fatalf("after %v, the receiver still lacks %d updates", limit, receiver.lacks(writer))
			}
			write()
		}
	})
}

// A transport drops a message if a queue is full, and the link stays up. If that message is the
// GRAFT that ends a suspension, new updates must still arrive live, and not only in rounds.
func TestLinkResumesAfterLostGraft(t *testing.T) {
	t.Parallel()
	forEachSeed(t, engine.Config{}, func(t *testing.T, w *zonedWorld) {
		near := w.addZone("a", 2)
		w.addZone("b", 1)
		relay, writer := near[0], near[1]
		w.limit(40*kB, route.crossesZones)
		w.cutRoutes(func(r route) bool { return r.crossesZones() && !r.involves(relay) })
		lost := 0
		w.intercept = func(m *message.Message, _ *delivery) bool {
			resumes := m.Kind == message.Graft && len(m.Digest.Entries) > 0 && m.Digest.Entries[0].Held
			if resumes {
				lost++
			}
			return !resumes
		}

		// The writer continues while zone b catches up.
		w.insert(writer, 50, 2*kB)
		w.openLinks()
		for range 25 {
			w.insert(writer, 1, 100)
			w.run(time.Second / 5)
		}
		w.converge(time.Minute)
		if lost == 0 {
			t.Fatal("zone b sent no GRAFT")
		}

		const limit = 2 * remoteDelay
		for range 5 {
			w.insert(writer, 1, 100)
			if took := w.converge(time.Minute); took > limit {
				t.Fatalf("an update took %v to arrive, want at most %v", took, limit)
			}
		}
	})
}
