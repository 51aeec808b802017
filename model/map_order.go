package model

import (
	"context"
	"iter"
	"strings"
)

// These limits bound how long an ordered read blocks writers.
const (
	maxPageKeys  = 128      // keys per page, including deleted ones
	maxPageBytes = 64 << 10 // value bytes per page; the last value may exceed it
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
		w := &mapWatcher{prefix: prefix, reading: true, nextKey: max(prefix, key)}
		for w.reading && withSortedIndex(context.Background(), m.host, &m.index, func() { m.readPage(w) }) {
			for _, u := range w.page {
				if v, ok := m.value(u); ok && !yield(string(u.Key), v) {
					return
				}
			}
		}
	}
}

// readPage reads the next page of the initial state into w. It must run in withSortedIndex. With
// the last page, w also takes the changes to earlier pages, so that together they add up to the
// current state.
func (m *Map[V]) readPage(w *mapWatcher) {
	w.page = w.page[:0]
	keys, bytes := 0, 0
	for u := range m.index.From(w.nextKey) {
		if !strings.HasPrefix(keyOf(u), w.prefix) {
			break
		}
		if keys == maxPageKeys || bytes >= maxPageBytes {
			w.nextKey, w.takenLen = strings.Clone(keyOf(u)), len(w.page)
			return
		}
		if keys++; m.isVisible(u) {
			w.page = append(w.page, u)
			bytes += len(u.Value)
		}
	}
	w.reading, w.nextKey = false, ""
	w.Take()
	w.takenLen += len(w.page)
}
