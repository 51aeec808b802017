package engine

import "time"

// maxAwaitedResyncs is the number of resyncs that can prolong a cleanWait. A resync that keeps failing, or whose
// peers are not clean either, would otherwise prolong it forever.
const maxAwaitedResyncs = 4

// A cleanWait is the wait of a node that has received all updates of a sync, but is not clean. Until it is, the
// node may show deleted keys. The wait ends once no resync has advanced for Config.JoinTimeout. The zero value
// has not begun.
type cleanWait struct {
	lastProgress time.Time
	resyncs      uint64 // recovery.started when the wait began
}

// deadline begins the wait if necessary, and returns when it ends unless a resync advances.
func (w *cleanWait) deadline(now time.Time, rc *recovery) time.Time {
	if w.lastProgress.IsZero() {
		*w = cleanWait{lastProgress: now, resyncs: rc.started}
	}
	if rc.started-w.resyncs <= maxAwaitedResyncs && rc.advancedAt.After(w.lastProgress) {
		w.lastProgress = rc.advancedAt
	}
	return w.lastProgress.Add(rc.cfg.JoinTimeout)
}
