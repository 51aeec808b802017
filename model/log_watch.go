package model

import (
	"context"
	"iter"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

var _ Watcher = (*logWatcher)(nil)

// Watch returns an iterator that yields each event once, skipping those that since covers (see
// [Log.Since]). It first yields the existing events in log order, then local and remote events as
// they arrive. An event from another node may therefore be yielded after one that sorts later.
// Events that cannot be decoded are skipped, and so are events truncated before the watch picks
// them up.
//
// Iteration ends when ctx is done, when the node is closed and all events have been yielded, or
// immediately if the log is not attached. Breaking out of the loop releases the watch. The loop
// body may block and may write to m. For a slow loop, the watch keeps a few words of memory per
// pending event that is still in the log.
func (m *Log[T]) Watch(ctx context.Context, since clock.Vector) iter.Seq[Event[T]] {
	return func(yield func(Event[T]) bool) {
		if m.host == nil {
			return
		}
		w := &logWatcher{lists: m.sortedChunks, count: func() int { return m.count }, supersedes: m.Supersedes, since: since}
		for range m.host.Watch(ctx, w) {
			for i, u := range w.taken {
				w.taken[i] = nil // release the update
				if e, ok := m.event(u); ok && (ctx.Err() != nil || !yield(e)) {
					return
				}
			}
		}
	}
}

// logWatcher buffers the events that a watch has not yielded yet. It removes truncated events in
// batches, so that its work stays linear in the number of events.
type logWatcher struct {
	lists      func() [][]logEntry
	count      func() int // returns the number of events in the log
	supersedes func(a, b *Update) bool
	since      clock.Vector

	pending     []*Update                    // a nil entry is a removed event
	positions   map[clock.Dot]int            // position of each event in pending; built on demand
	truncations map[string]pendingTruncation // by node: the latest truncation not yet applied to pending
	taken       []*Update
}

// pendingTruncation is a truncation, and the number of events that were pending when it arrived.
type pendingTruncation struct {
	update *Update
	before int
}

// Start implements [Watcher].
func (w *logWatcher) Start() {
	w.truncations = make(map[string]pendingTruncation)
	for u := range mergeEvents(w.lists()) {
		if !w.since.Covers(u.Dot) {
			w.pending = append(w.pending, u)
		}
	}
}

// Note implements [Watcher].
func (w *logWatcher) Note(c Change) {
	switch u := c.New; {
	case u == nil: // removed by a repair
		w.replace(c.Old, nil)
	case u.IsTombstone():
		w.truncations[keyOf(u)] = pendingTruncation{u, len(w.pending)}
	case c.Old != nil: // reissued
		w.replace(c.Old, u)
	case !w.since.Covers(u.Dot):
		if w.positions != nil {
			w.positions[u.Dot] = len(w.pending)
		}
		w.pending = append(w.pending, u)
	}
	if len(w.pending) > 2*w.count()+bufferSlack { // at least half are no longer in the log
		w.compact()
	}
}

// replace replaces old, if it is pending, with u, which may be nil.
func (w *logWatcher) replace(old, u *Update) {
	if w.positions == nil {
		w.positions = make(map[clock.Dot]int, len(w.pending))
		for i, u := range w.pending {
			if u != nil {
				w.positions[u.Dot] = i
			}
		}
	}
	i, ok := w.positions[old.Dot]
	if !ok {
		return
	}
	delete(w.positions, old.Dot)
	if w.pending[i] = u; u != nil {
		w.positions[u.Dot] = i
	}
}

// compact drops the removed and truncated events from pending.
func (w *logWatcher) compact() {
	kept := w.pending[:0]
	for i, u := range w.pending {
		if u == nil {
			continue
		}
		if m, ok := w.truncations[u.Replica.Node]; !ok || i >= m.before || !w.supersedes(m.update, u) {
			kept = append(kept, u)
		}
	}
	clear(w.pending[len(kept):])
	w.pending, w.positions = kept, nil
	clear(w.truncations)
}

// Take implements [Watcher].
func (w *logWatcher) Take() bool {
	w.compact()
	w.taken, w.pending = w.pending, nil
	return len(w.taken) > 0
}

// Len implements [Watcher].
func (w *logWatcher) Len() int { return len(w.pending) + len(w.taken) }
