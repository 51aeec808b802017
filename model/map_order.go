package model

import (
	"context"
	"iter"
	"slices"
	"strings"
)

// Limits of what is read or sorted while writers wait.
const (
	pieceKeys  = 128      // how many keys, those that were deleted included
	pieceBytes = 64 << 10 // of values; one may be larger
	sortKeys   = 512
	sortApart  = 8 * sortKeys // more than that is sorted while nobody waits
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

// inOrder calls f while the map stands still and its index is sorted, and all watches have
// been given every change. It returns false when the map is not attached any more, or ctx is
// done.
func (m *Map[V]) inOrder(ctx context.Context, f func()) bool {
	x := &m.index
	for n := sortKeys; ; n *= 2 { // more and more, or who writes fast would always be ahead
		done, far := false, false
		if !still(ctx, m.host, func() {
			missing := x.updates.count - x.order().count
			far = missing > sortApart+x.order().count && n == sortKeys
			if done = !far && x.order().grow(&x.updates, n); done {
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

// sortApart sorts the index while nobody waits. If something is taken out of it meanwhile
// that was in vain.
func (m *Map[V]) sortApart(ctx context.Context) {
	x := &m.index
	var updates []*Update
	var removed uint64
	still(ctx, m.host, func() {
		updates, removed = slices.AppendSeq(make([]*Update, 0, x.updates.count), x.all()), x.order().removed
	})
	all := sortedOf(updates)
	all.removed = removed
	still(ctx, m.host, func() {
		if x.order().removed == removed && x.order().count < all.count {
			x.sorted = &all
		}
	})
}

// read gives a watch the next piece of the state, under the rules of inOrder. With the last
// one the watch takes what has changed of those before: all of them together are the state
// as it is now.
func (m *Map[V]) read(w *mapWatcher) {
	w.page = w.page[:0]
	keys, bytes := 0, 0
	for u := range m.index.order().from(&m.index.updates, w.next) {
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

// still calls f while the state stands still and all watches have been given every change.
// It returns false when the space is not attached any more, or ctx is done.
func still(ctx context.Context, h Host, f func()) bool {
	for range h.Watch(ctx, &pause{f}) {
		return true
	}
	return false
}

// pause is a watcher that only wants to begin.
type pause struct{ start func() }

func (p *pause) Start()      { p.start() }
func (p *pause) Note(Change) {}
func (p *pause) Take() bool  { return true }
func (p *pause) Len() int    { return 0 }
