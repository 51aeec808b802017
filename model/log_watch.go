package model

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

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
		w := &logWatcher{chunksSince: m.chunksSince, since: since}
		for range m.host.Watch(ctx, w) {
			for u := range w.drain {
				if e, ok := m.event(u); ok && (ctx.Err() != nil || !yield(e)) {
					return
				}
			}
		}
	}
}

var _ Watcher = (*logWatcher)(nil)

// logWatcher buffers the events that a watch has not yielded yet. It keeps them as the log does, so
// that a change costs it no more than it costs the log, however many events are pending.
type logWatcher struct {
	chunksSince func(clock.Vector) []logChunk
	since       clock.Vector

	// The pending events are grouped by the replica that issued them, and their sequence numbers
	// give the order of arrival.
	pending    map[string]*nodeLog
	pendingLen int
	arrivals   uint64

	initial  []logChunk          // the events that existed at Start; owned by the loop
	taken    map[string]*nodeLog // owned by the loop
	takenLen int                 // number of events in initial or taken
}

// Start implements [Watcher].
func (w *logWatcher) Start() { w.initial = w.chunksSince(w.since) }

// Note implements [Watcher].
func (w *logWatcher) Note(c Change) {
	switch u := c.New; {
	case u == nil: // removed by a repair
		w.remove(c.Old)
	case u.IsTombstone():
		if n := w.pending[keyOf(u)]; n != nil {
			n.cutoff = parseCutoff(u)
			w.pendingLen -= len(n.truncate(nil))
		}
	case c.Old != nil: // reissued
		if arrival, ok := w.remove(c.Old); ok {
			w.add(arrival, u)
		}
	case !w.since.Covers(u.Dot):
		w.arrivals++
		w.add(w.arrivals, u)
	}
}

func (w *logWatcher) add(arrival uint64, u *Update) {
	if w.pending == nil {
		w.pending = make(map[string]*nodeLog)
	}
	n := w.pending[u.Replica.Node]
	if n == nil {
		n = new(nodeLog)
		w.pending[u.Replica.Node] = n
	}
	n.ensureIncarnation(u.Replica.Epoch).put(logEntry{arrival, u})
	w.pendingLen++
}

// remove removes u if it is pending, and returns its position in the order of arrival.
func (w *logWatcher) remove(u *Update) (arrival uint64, ok bool) {
	n := w.pending[u.Replica.Node]
	if n == nil {
		return 0, false
	}
	for _, c := range n.incarnation(u.Replica.Epoch).after(func(e *Update) bool { return e.Version < u.Version }) {
		if !c.mixed && c.events[0].update.Version > u.Version {
			continue
		}
		if i := slices.IndexFunc(c.events, func(e logEntry) bool { return e.update.Version == u.Version }); i >= 0 {
			w.pendingLen--
			return c.events[i].seq, n.remove(u.Replica.Epoch, c.events[i].seq, u.Dot)
		}
	}
	return 0, false
}

// Take implements [Watcher]. The first batch is the events that existed at Start.
func (w *logWatcher) Take() bool {
	if len(w.initial) > 0 {
		for _, c := range w.initial {
			w.takenLen += len(c.events) // may count some that since covers
		}
		return true
	}
	w.taken, w.takenLen = w.pending, w.pendingLen
	w.pending, w.pendingLen = nil, 0
	return w.takenLen > 0
}

// Len implements [Watcher].
func (w *logWatcher) Len() int { return w.pendingLen + w.takenLen }

// drain yields the events of the last Take, and releases them. Only the loop may call it.
func (w *logWatcher) drain(yield func(*Update) bool) {
	if chunks := w.initial; len(chunks) > 0 {
		w.initial = nil
		mergeEvents(chunks, w.since)(yield)
		return
	}
	events := make([]logEntry, 0, w.takenLen)
	for _, n := range w.taken { // order: sorted below
		for _, l := range n.incarnations {
			for _, c := range l.chunks {
				events = append(events, c.events...)
			}
		}
	}
	w.taken = nil
	slices.SortFunc(events, func(a, b logEntry) int { return cmp.Compare(a.seq, b.seq) })
	for i, e := range events {
		if events[i] = (logEntry{}); !yield(e.update) {
			return
		}
	}
}
