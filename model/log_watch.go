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
		w := &logWatcher{lists: m.lists, count: func() int { return m.count }, supersedes: m.Supersedes, since: since}
		for range m.host.Watch(ctx, w) {
			for i, u := range w.taken {
				w.taken[i] = nil // it may be garbage now
				if e, ok := m.event(u); ok && (ctx.Err() != nil || !yield(e)) {
					return
				}
			}
		}
	}
}

// logWatcher gathers events that a watch has not shown yet. What is truncated meanwhile it
// takes out of many at a time, so that its work grows as the number of events does.
type logWatcher struct {
	lists      func() [][]logEntry
	count      func() int // of events in the log
	supersedes func(a, b *Update) bool
	since      clock.Vector

	pending []*Update            // nil: it is gone
	places  map[clock.Dot]int    // of what is pending; nil until it is asked for
	marks   map[string]logMarked // by node: its last truncation, if events may be pending that it deletes
	taken   []*Update
}

// logMarked is a truncation, and how many events were pending then.
type logMarked struct {
	mark   *Update
	before int
}

// Start implements [Watcher].
func (w *logWatcher) Start() {
	w.marks = make(map[string]logMarked)
	for u := range merge(w.lists()) {
		if !w.since.Covers(u.Dot) {
			w.pending = append(w.pending, u)
		}
	}
}

// Note implements [Watcher].
func (w *logWatcher) Note(c Change) {
	switch u := c.New; {
	case u == nil: // taken out by a repair
		w.replace(c.Old, nil)
	case u.IsTombstone():
		w.marks[keyOf(u)] = logMarked{u, len(w.pending)}
	case c.Old != nil: // it was issued again
		w.replace(c.Old, u)
	case !w.since.Covers(u.Dot):
		if w.places != nil {
			w.places[u.Dot] = len(w.pending)
		}
		w.pending = append(w.pending, u)
	}
	if len(w.pending) > 2*w.count()+reuse { // half of them are gone, or more
		w.settle()
	}
}

// replace puts an event, or nil, in the place of one that may be pending.
func (w *logWatcher) replace(old, u *Update) {
	if w.places == nil {
		w.places = make(map[clock.Dot]int, len(w.pending))
		for i, u := range w.pending {
			if u != nil {
				w.places[u.Dot] = i
			}
		}
	}
	i, ok := w.places[old.Dot]
	if !ok {
		return
	}
	delete(w.places, old.Dot)
	if w.pending[i] = u; u != nil {
		w.places[u.Dot] = i
	}
}

// settle takes what is gone out of what is pending.
func (w *logWatcher) settle() {
	kept := w.pending[:0]
	for i, u := range w.pending {
		if u == nil {
			continue
		}
		if m, ok := w.marks[u.Replica.Node]; !ok || i >= m.before || !w.supersedes(m.mark, u) {
			kept = append(kept, u)
		}
	}
	clear(w.pending[len(kept):])
	w.pending, w.places = kept, nil
	clear(w.marks)
}

// Take implements [Watcher].
func (w *logWatcher) Take() bool {
	w.settle()
	w.taken, w.pending = w.pending, nil
	return len(w.taken) > 0
}

// Len implements [Watcher].
func (w *logWatcher) Len() int { return len(w.pending) + len(w.taken) }
