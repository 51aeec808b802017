package monitor

import (
	"log/slog"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// reserveOverflow remembers the warnings about a full reserve.
type reserveOverflow struct {
	forgotten uint64   // Stats.Forgotten at the last check
	warned    []string // the sorted names of the nodes that were away at the last overflow
}

// checkReserve warns that tombstones were dropped too early. A full reserve keeps overflowing, so
// it warns again only for a node that it has not named. core.Mu must be held for writing.
func (m *Monitor) checkReserve(e *engine.Engine) {
	o := &m.overflow
	forgotten := e.Stats().Forgotten
	if forgotten == o.forgotten {
		return
	}
	o.forgotten = forgotten

	// The reserve does not list a node that has no seat yet, or has just returned, but collection
	// waits for it.
	away := e.Reserve().Nodes
	if len(away) == 0 {
		away = e.Awaited()
	}

	text := "no room to remember more deletes for the nodes that are away, whose unsent writes can bring deleted keys back: " +
		"retire those that are gone for good"
	m.logNames(slog.LevelWarn, text, without(away, o.warned))
	o.warned = away
}
