package model

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// A snapshot of many keys is read in steps, so that writes can proceed in between. Meanwhile an
// undoLog records the updates that those writes replace, and the snapshot restores them at the end.

// snapshotStep is the number of keys that a snapshot reads each time it holds the lock.
const snapshotStep = 1024

// snapshot returns the visible updates whose keys start with prefix, sorted by key.
func (m *Map[V]) snapshot(prefix string) []*Update {
	if m.host == nil {
		return nil
	}
	if found, ok := m.scanIfSmall(prefix); ok {
		sortByKey(found)
		return found
	}
	ctx := context.Background()
	var found, page []*Update
	next, more := prefix, true
	read := func() { page, next, more = m.appendPage(page[:0], prefix, next) }
	undo, ok := m.recordUndo(prefix, func() bool {
		// Keys that are added later are not part of the snapshot, so one sort is enough.
		ok := m.withSortedIndex(ctx, read)
		for found = append(found, page...); ok && more; found = append(found, page...) {
			ok = whileFrozen(ctx, m.host, read)
		}
		return ok
	})
	if !ok {
		return nil
	}
	return undo.restore(found)
}

// scanIfSmall is like snapshot, but does not sort. It returns false if the map has too many keys to
// scan in one step.
func (m *Map[V]) scanIfSmall(prefix string) (found []*Update, ok bool) {
	defer m.host.RUnlock(m.host.RLock())
	if m.index.Len() > snapshotStep {
		return nil, false
	}
	if prefix == "" {
		found = make([]*Update, 0, m.live)
	}
	for u := range m.index.All() { // order: the caller sorts the result
		if m.isVisible(u) && strings.HasPrefix(keyOf(u), prefix) {
			found = append(found, u)
		}
	}
	return found, true
}

// appendPage reads one step of the sorted keys that start with prefix, beginning at from, and
// appends their visible updates to page. It also returns the key to continue at, if there is one.
func (m *Map[V]) appendPage(page []*Update, prefix, from string) (_ []*Update, next string, more bool) {
	keys := 0
	for u := range m.index.From(from) {
		if !strings.HasPrefix(keyOf(u), prefix) {
			break
		}
		if keys == snapshotStep {
			return page, keyOf(u), true
		}
		if keys++; m.isVisible(u) {
			page = append(page, u)
		}
	}
	return page, "", false
}

// snapshotOf returns the visible update of each key, or nil for a key that has none.
func (m *Map[V]) snapshotOf(keys []string) []*Update {
	if m.host == nil {
		return nil
	}
	found := make([]*Update, len(keys))
	next := 0
	read := func() {
		for end := min(next+snapshotStep, len(keys)); next < end; next++ {
			found[next] = m.lookupLocked(keys[next])
		}
	}
	if len(keys) <= snapshotStep {
		defer m.host.RUnlock(m.host.RLock())
		read()
		return found
	}
	undo, ok := m.recordUndo("", func() bool {
		for next < len(keys) {
			if !whileFrozen(context.Background(), m.host, read) {
				return false
			}
		}
		return true
	})
	if !ok {
		return nil
	}
	for i, key := range keys {
		if u, changed := undo.before[key]; changed {
			found[i] = u
		}
	}
	return found
}

// recordUndo calls read with no lock held, and returns a log of the keys with prefix that changed
// meanwhile. It returns false if read does, or if the map is detached.
func (m *Map[V]) recordUndo(prefix string, read func() bool) (*undoLog, bool) {
	undo := &undoLog{prefix: prefix}
	for range m.host.Watch(context.Background(), undo) {
		return undo, read()
	}
	return nil, false
}

var _ PrefixWatcher = (*undoLog)(nil)

// undoLog is a Watcher that records the state that each changed key had when the watch began. It
// may be read once the watch has ended.
type undoLog struct {
	prefix string
	before map[string]*Update // nil if the key had no value
}

func (l *undoLog) Prefix() (string, func(*Update) string) { return l.prefix, keyOf }
func (l *undoLog) Start()                                 { l.before = make(map[string]*Update) }
func (l *undoLog) Take() bool                             { return true }
func (l *undoLog) Len() int                               { return 0 }

// Note implements [Watcher].
func (l *undoLog) Note(c Change) {
	u := c.oldest()
	if u == nil || !strings.HasPrefix(keyOf(u), l.prefix) {
		return
	}
	if !isLive(c.Old) {
		c.Old = nil
	}
	if _, ok := l.before[keyOf(u)]; !ok {
		l.before[keyOf(u)] = c.Old
	}
}

// restore returns the updates in found, which are sorted by key, with all changes undone.
func (l *undoLog) restore(found []*Update) []*Update {
	if len(l.before) == 0 {
		return found
	}
	restored := make([]*Update, 0, len(found))
	for _, key := range slices.Sorted(maps.Keys(l.before)) {
		i, ok := slices.BinarySearchFunc(found, key, func(u *Update, key string) int { return strings.Compare(keyOf(u), key) })
		restored, found = append(restored, found[:i]...), found[i:]
		if ok {
			found = found[1:]
		}
		if u := l.before[key]; u != nil {
			restored = append(restored, u)
		}
	}
	return append(restored, found...)
}
