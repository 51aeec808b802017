package monitor

import (
	"log/slog"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// majorityLog holds the state for logging the loss of the majority.
type majorityLog struct {
	enabled bool
	loss    stall // zero while there is a majority
}

func (l *majorityLog) isLost() bool { return !l.loss.since.IsZero() }

// LogMajority makes the monitor log when the majority has been lost for some time, and when it returns. Call it before
// the first tick.
func (m *Monitor) LogMajority() { m.majority.enabled = true }

// checkMajority tracks whether this node has a majority, and logs its loss and return. core.Mu must be held for
// writing.
func (m *Monitor) checkMajority(now time.Time, e *engine.Engine) {
	loss := &m.majority.loss
	if !e.NeedsMajority(now) {
		if !loss.warned.IsZero() {
			m.log.Log(slog.LevelInfo, "the majority is back", "took", now.Sub(loss.since).Round(time.Second))
		}
		*loss = stall{}
		return
	}
	if loss.since.IsZero() {
		loss.since = now
	}
	if !m.majority.enabled || !m.stalls.needsWarning(now, *loss) {
		return
	}
	loss.warned = now
	const text = "the majority is lost, so deleted keys cannot be collected: " +
		"bring the missing nodes back or, if they are gone for good, use RetireUnreachable on this node"
	m.logNames(slog.LevelWarn, text, e.MissingVoters(now))
}
