package model

import (
	"context"
	"iter"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// These limits bound how long an ordered read blocks writers.
const (
	pieceKeys  = 128      // keys per page, including deleted ones
	pieceBytes = 64 << 10 // value bytes per page; the last value may exceed it
	sortKeys   = 512
	sortApart  = 8 * sortKeys // a larger backlog is sorted without the lock
)

// From returns an iterator over the keys that start with prefix and are greater than or equal to
// key, with their values, sorted by key. It skips values that cannot be decoded. The loop body may
// write to m.
//
// Unlike [Map.Prefix], From does not take a snapshot. It reads one page of current values at a
// time, so its cost depends on how much the loop consumes, not on the size of the map. The first
// call after many keys have been added also sorts those keys.
func (m *Map[V]) From(prefix, key string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		if m.host == nil {
			return
		}
		w := &mapWatcher{prefix: prefix, reading: true, next: max(prefix, key)}
		for w.reading && m.inOrder(context.Background(), func() { m.read(w) }) {
			for _, c := range w.page {
				if v, ok := m.value(c.New); ok && !yield(string(c.New.Key), v) {
					return
				}
			}
		}
	}
}

// withSortedIndex brings the index's order up to date, and then calls f as whileFrozen does. It
// returns false if the map is detached or ctx is done.
func (m *Map[V]) inOrder(ctx context.Context, f func()) bool {
	for n := sortKeys; ; n *= 2 { // double the batch, or a fast writer could stay ahead forever
		done, far := false, false
		if !still(ctx, m.host, func() {
			sorted := m.index.SortedLen()
			far = m.index.Len()-sorted > sortApart+sorted && n == sortKeys
			if done = !far && m.index.Sort(n); done {
				f()
			}
		}) {
			return false
		}
		switch {
		case done:
			return true
		case far:
			m.sortApart(ctx)
		}
	}
}

// sortUnlocked sorts a snapshot of the index without blocking writers. The result is discarded if a
// key is removed in the meantime.
func (m *Map[V]) sortApart(ctx context.Context) {
	var snapshot *index.Snapshot[Update, updateKey]
	if still(ctx, m.host, func() { snapshot = m.index.Snapshot() }) {
		snapshot.Sort()
		still(ctx, m.host, func() { m.index.UseOrder(snapshot) })
	}
}

// readPage reads the next page of the initial state into w. It must run in withSortedIndex. With
// the last page, w also takes the changes to earlier pages, so that together they add up to the
// current state.
func (m *Map[V]) read(w *mapWatcher) {
	w.page = w.page[:0]
	keys, bytes := 0, 0
	for u := range m.index.From(w.next) {
		if !strings.HasPrefix(keyOf(u), w.prefix) {
			break
		}
		if keys == pieceKeys || bytes >= pieceBytes {
			w.next, w.held = strings.Clone(keyOf(u)), len(w.page)
			return
		}
		if keys++; m.shows(u) {
			w.page = append(w.page, Change{New: u})
			bytes += len(u.Value)
		}
	}
	w.reading, w.next = false, ""
	w.Take()
	w.held += len(w.page)
}

// whileFrozen calls f at a point where the model cannot change and every watch has received all
// changes. It returns false if the space is detached or ctx is done.
func still(ctx context.Context, h Host, f func()) bool {
	for range h.Watch(ctx, &pause{f}) {
		return true
	}
	return false
}

// startHook is a Watcher that only calls a function from Start.
type pause struct{ start func() }

func (p *pause) Start()      { p.start() }
func (p *pause) Note(Change) {}
func (p *pause) Take() bool  { return true }
func (p *pause) Len() int    { return 0 }
