package monitor

import (
	"log/slog"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// majorityLog holds the state for logging the loss of the majority.
type majorityLog struct {
	enabled    bool
	loss       stall     // zero while there is a majority
	excludedAt time.Time // the time of the last forced exclusion that was logged
}

func (l *majorityLog) isLost() bool { return !l.loss.since.IsZero() }

// LogMajority makes the monitor log when the majority has been lost for some time, and when it returns. Call it before
// the first tick.
func (m *Monitor) LogMajority() { m.majority.enabled = true }

// IsMajorityLost reports whether collection lacked a majority at the latest tick. core.Mu must be held.
func (m *Monitor) IsMajorityLost() bool { return m.majority.isLost() }

// checkMajority tracks whether this node has a majority, and logs its loss and return. core.Mu must be held for
// writing.
func (m *Monitor) checkMajority(now time.Time, e *engine.Engine) {
	m.logForcedExclusion(e) // first, because it is the reason why the majority is back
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
		"bring the missing nodes back or, if they are gone for good, use RetireUnreachable on this node; " +
		"Config.ExcludeAfter, if set, excludes them automatically"
	m.logNames(slog.LevelWarn, text, e.MissingVoters(now))
}

// logForcedExclusion logs the voters that the engine has just excluded because of Config.ExcludeAfter.
func (m *Monitor) logForcedExclusion(e *engine.Engine) {
	at, names := e.ForcedExclusion()
	if at.Equal(m.majority.excludedAt) {
		return
	}
	m.majority.excludedAt = at
	const text = "excluding the missing nodes after Config.ExcludeAfter without a majority: " +
		"if they are running behind a partition, deleted keys can come back, and log events can be lost"
	m.logNames(slog.LevelWarn, text, names)
}
