package monitor

import (
	"log/slog"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// reserveOverflow remembers the last warning about a full reserve.
type reserveOverflow struct {
	forgotten uint64   // Stats.Forgotten at the last check
	warned    []string // the sorted names in that warning
}

// checkReserve warns that the reserve has overflowed. It stays silent while any node that the last
// warning named is still away, because a full reserve keeps overflowing. core.Mu must be held for
// writing.
func (m *Monitor) checkReserve(e *engine.Engine) {
	o := &m.overflow
	forgotten := e.Stats().Forgotten
	if forgotten == o.forgotten {
		return
	}
	o.forgotten = forgotten

	away := e.Reserve().Nodes
	warnedNodeIsAway := len(without(away, o.warned)) < len(away)
	if warnedNodeIsAway {
		return
	}
	o.warned = away
	text := "no room to remember more deletes for the nodes that are away, whose unsent writes can bring deleted keys back: " +
		"retire those that are gone for good"
	m.logNames(slog.LevelWarn, text, away)
}
