package monitor

import (
	"log/slog"
	"time"
)

// majorityLog is the state of the logging of a lost majority.
type majorityLog struct {
	enabled bool
	loss    stall // zero while there is a majority
}

func (l *majorityLog) isLost() bool { return !l.loss.since.IsZero() }

// LogMajority makes the monitor log a lasting loss of the majority, and its end. Call it before the first tick.
func (m *Monitor) LogMajority() { m.majority.enabled = true }

// checkMajority follows the majority. core.Mu must be held for writing.
func (m *Monitor) checkMajority(now time.Time) {
	loss := &m.majority.loss
	if !m.core.Engine.NeedsMajority(now) {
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
		"bring the missing nodes back or, if they are gone for good, call RetireUnreachable on this node"
	m.logNames(slog.LevelWarn, text, m.core.Engine.MissingVoters(now))
}
