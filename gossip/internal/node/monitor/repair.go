package monitor

import (
	"log/slog"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

const (
	// repairGrace is how long a repair waits for unreachable nodes before that is logged.
	repairGrace = 15 * time.Second
	// repairSample is the time between two checks, which take O(nodes).
	repairSample = time.Second
)

// repairLog holds the state for logging a blocked repair. It is zero while the node is clean.
type repairLog struct {
	sampledAt    time.Time
	blockedSince time.Time // zero unless the latest sample was blocked
	warned       []string  // the sorted names that were logged
}

// checkRepair warns once of each unreachable node that keeps this node from becoming clean. Calls
// with short deadlines then fail one after another, so none of them waits long enough to be logged.
// core.Mu must be held for writing.
func (m *Monitor) checkRepair(now time.Time, e *engine.Engine) {
	l := &m.repair
	if e.Clean() {
		*l = repairLog{}
		return
	}
	if now.Sub(l.sampledAt) < repairSample {
		return
	}
	l.sampledAt = now

	blockers := e.RepairBlockers(now)
	if len(blockers) == 0 {
		l.blockedSince = time.Time{}
		return
	}
	if l.blockedSince.IsZero() {
		l.blockedSince = now
	}
	unnamed := without(blockers, l.warned)
	if len(unnamed) == 0 || now.Sub(l.blockedSince) < repairGrace {
		return
	}

	l.warned = append(l.warned, unnamed...)
	slices.Sort(l.warned)
	text := "Confirm and Await must wait for unreachable nodes, which may know of deletes that this node has missed: " +
		"bring them back, or " + m.lossAdvice()
	m.logNames(slog.LevelWarn, text, blockers)
}
