package startup

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// A refilling node has lost its stored state. It becomes synced only after it has received the state of a
// synced peer, of a starting peer that is intact, or of a stream.

// IsIntact reports whether the node has loaded a stored state that was synced, or has recovered it.
func (t *Tracker) IsIntact() bool {
	defer t.core.Mu.RUnlock(t.core.Mu.RLock())
	return (t.cfg.Stored || t.cfg.Refilling) && !t.refilling
}

// NoteIntact records that a peer is intact. That ends the refill if the peer's state has arrived.
func (t *Tracker) NoteIntact(peer clock.Replica) {
	// The only error is that the core is closed.
	_ = t.core.Do(func(now time.Time, e *engine.Engine) (engine.Output, error) {
		if e.HasStateOf(now, peer) {
			t.endRefill(e)
		}
		return engine.Output{}, nil
	})
}

// NoteFullState records that the node has received a complete state over a stream. A refilling node
// normally waits for other members. If it has no seeds, a stream may be its only source, so it
// stops waiting for them.
func (t *Tracker) NoteFullState() {
	e := t.core.Lock()
	defer t.core.Unlock()
	if !t.cfg.HasSeeds {
		t.endRefill(e)
	}
}

func (t *Tracker) endRefill(e *engine.Engine) {
	t.refilling = false
	e.SetRefilling(false)
}

// LacksSource reports whether the node is still refilling after the wait for its seeds, and knows of no
// data that it could fetch. core.Mu must be held.
func (t *Tracker) LacksSource(now time.Time) bool {
	return t.refilling && !t.IsSynced() && !now.Before(t.aloneAt) && t.core.Engine.Pending() == 0
}
