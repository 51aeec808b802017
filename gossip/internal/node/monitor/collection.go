package monitor

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core"
)

// A node warns when collection has waited for the same node for stallReports report intervals, and
// for at least minStall.
const (
	stallReports   = 6
	minStall       = 5 * time.Second
	stallRepeat    = 10 * time.Minute // between two warnings about the same node
	maxStallLogged = 20               // names, and reasons, in one warning
)

// NoteTick checks the limits, the majority, the debt, and the dead data, and starts to monitor
// collection if the engine has tombstones. Call it after each of the engine's ticks, with core.Mu
// held for writing.
func (m *Monitor) NoteTick(e *engine.Engine) {
	now := time.Now()
	m.limits = e.AppendLimits(m.limits[:0])
	m.logLimits(now, m.limits)
	m.checkIncomplete(now, e)
	m.checkMajority(now, e)
	m.checkDebt(e)
	m.checkDeadData(now, e)
	m.checkReserve(e)
	if !m.hasTombstones && e.OldestDead() > 0 {
		m.hasTombstones = true
		m.collection.RunIn(0)
	}
}

// checkCollection logs a warning if collection is blocked, and repeats while there are tombstones. Listing
// the awaited nodes takes O(nodes), so it has its own slow timer.
func (m *Monitor) checkCollection() {
	defer m.core.Mu.RUnlock(m.core.Mu.RLock())
	e := m.core.Engine
	oldest := e.OldestDead()
	m.hasTombstones = oldest > 0
	var awaited []string
	if m.hasTombstones {
		awaited = e.Awaited()
		m.collection.RunIn(max(m.stalls.reportInterval, time.Second))
	}

	// A majority keeps tombstones for a failed node until RemoveAfter has passed. That wait is expected, so it causes no
	// warning. Neither does a follower's wait, because it collects when its upstream does.
	var held, blocking []string
	for _, name := range awaited {
		mayReturn := e.IsAbsent(name) && !m.majority.isLost()
		if mayReturn || m.isOfflineClient(name) || m.follows {
			held = append(held, name)
		} else {
			blocking = append(blocking, name)
		}
	}
	now := time.Now()
	if m.holds.observe(now, oldest, held) {
		text := "keeping deleted keys for Config.RemoveAfter, in case failed members return"
		if m.follows {
			text = "keeping deleted keys until the upstream collects them"
		}
		m.logAwaited(slog.LevelInfo, text, held)
	}
	if m.stalls.observe(now, oldest, blocking) {
		text := m.withGroupAdvice("collection of deleted keys is blocked")
		text = m.withFollowerAdvice(m.withClientAdvice(text))
		m.logAwaited(slog.LevelWarn, text, slices.DeleteFunc(awaited, m.isOfflineClient))
	}
}

// differsOutside reports whether a member has reported other versions of writers outside the cluster.
func differsOutside(e core.Reader) bool {
	_, reasons := e.Stable()
	return slices.ContainsFunc(reasons, func(reason string) bool {
		return strings.HasSuffix(reason, "other updates of former members")
	})
}

// withFollowerAdvice adds the likely cause to a warning if members keep reporting different
// versions of writers outside the cluster. That happens while an upstream keeps writing, and only a
// member with a stream can then collect, by repeating the upstream's collections. core.Mu must be
// held.
func (m *Monitor) withFollowerAdvice(text string) string {
	if m.InGroup || (!m.hasDifferedOutside && !differsOutside(m.core.Engine)) {
		return text
	}
	return text + "; if this cluster follows another, give each member its own stream instead of restarting or retiring running members"
}

func (m *Monitor) logAwaited(level slog.Level, text string, awaited []string) {
	_, reasons := m.core.Engine.Stable()
	m.log.Log(level, text,
		"waiting_for", awaited[:min(len(awaited), maxStallLogged)], "count", len(awaited),
		"reasons", reasons[:min(len(reasons), maxStallLogged)])
}

// stallDetector decides when to warn, from periodic samples of the nodes that collection waits for.
type stallDetector struct {
	reportInterval time.Duration
	oldest         clock.Timestamp  // the time of the oldest tombstone in the last sample
	stalls         map[string]stall // the nodes in the last sample
}

// stall is an uninterrupted wait for one node.
type stall struct {
	since  time.Time // when the wait began, or the oldest tombstone last changed
	warned time.Time // when the last warning was logged, or zero
}

// observe records a sample, and reports whether a warning is due.
//
// In a busy cluster, each sample may catch a healthy node between two reports. The oldest tombstone is
// still collected then, so a new oldest one restarts every wait.
func (d *stallDetector) observe(now time.Time, oldest clock.Timestamp, awaited []string) (warn bool) {
	advanced := oldest > d.oldest
	d.oldest = oldest
	stalls := make(map[string]stall, len(awaited))
	for _, name := range awaited {
		s, ok := d.stalls[name]
		if !ok || advanced {
			s.since = now
		}
		stalls[name] = s
		warn = warn || d.needsWarning(now, s)
	}
	d.stalls = stalls
	if !warn {
		return false
	}
	for _, name := range awaited { // one warning covers all overdue nodes
		if s := stalls[name]; d.overdue(now, s) {
			s.warned = now
			stalls[name] = s
		}
	}
	return true
}

func (d *stallDetector) overdue(now time.Time, s stall) bool {
	waited := now.Sub(s.since)
	return waited >= minStall && waited/stallReports >= d.reportInterval
}

func (d *stallDetector) needsWarning(now time.Time, s stall) bool {
	warnedRecently := !s.warned.IsZero() && now.Sub(s.warned) < stallRepeat
	return d.overdue(now, s) && !warnedRecently
}
