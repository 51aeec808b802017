package model

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// A snapshot of many keys is read in steps, so that writes can proceed in between. Meanwhile the
// model records the states that those writes replace in an undoLog, and the snapshot restores them at
// the end. A key that is not in the log has not changed, so it does not matter when it was read.
//
// A model hides the items of deleted and expired keys in its index, so that a snapshot does not visit them.
// Hiding an item is a change, and must be recorded like any other.

// snapshotStep is the number of keys that a snapshot reads each time it holds the lock.
const snapshotStep = 1024

// undoLog records the earlier states of the keys that change while any snapshot is open. The zero S
// is the state of a missing key.
//
// The log is a linked list, and the model points only to its end. Each snapshot points to the entry at
// which it was opened, so the garbage collector frees the entries that no snapshot needs.
type undoLog[S any] struct {
	open atomic.Int32                 // number of open snapshots
	end  atomic.Pointer[undoEntry[S]] // an empty entry, which the next change fills
}

type undoEntry[S any] struct {
	key    string
	before S
	next   *undoEntry[S]
}

// isActive reports whether changes must be recorded.
func (l *undoLog[S]) isActive() bool { return l.open.Load() > 0 }

// record notes the state that key has before a change. Call it only if the log is active. Neither
// argument may be modified afterward.
func (l *undoLog[S]) record(key string, before S) {
	e := l.end.Load()
	*e = undoEntry[S]{key, before, new(undoEntry[S])}
	l.end.Store(e.next)
}

// snapshot reads the items of an index as they were when it was opened. It sees each item as a state
// of type S, which later writes must not affect.
//
// Writes are slower and take memory while a snapshot is open, so close it before calling code that
// may be slow, such as the body of a caller's loop.
type snapshot[T any, K index.Keyer[T], S any] struct {
	host    Host
	index   *index.Index[T, K]
	undo    *undoLog[S]
	stateOf func(*T) S     // called with writers excluded
	keyOf   func(S) string // called only for states that exist
	// exists reports whether a key with the given state belongs in the snapshot, given the time through
	// which updates have expired. It is false for the zero S.
	exists func(state S, expiredThrough clock.Timestamp) bool
	expiry *expiry // the source of that time; nil if the model has no TTLs
	// settles is set if exists cannot tell what has expired. The overdue updates are then expired
	// before the snapshot is taken.
	settles *expiry

	first          *undoEntry[S]   // the first change since the snapshot was opened; nil if it is closed
	size           int             // the length of the index at that time
	shown          int             // the number of its items that were not hidden
	expiredThrough clock.Timestamp // the result of expiry.now at that time
}

// open starts the snapshot at the current state, in constant time. The caller must hold the lock, at
// least for reading. Opening s again restarts it.
func (s *snapshot[T, K, S]) open() {
	if s.first == nil {
		s.undo.open.Add(1)
	}
	if s.undo.end.Load() == nil {
		s.undo.end.CompareAndSwap(nil, new(undoEntry[S])) // another reader may be first
	}
	s.first = s.undo.end.Load()
	s.size = s.index.Len()
	s.shown = s.index.ShownLen()
	s.recordExpiry()
}

func (s *snapshot[T, K, S]) recordExpiry() {
	if s.expiry != nil {
		s.expiredThrough = s.expiry.now()
	}
}

// lockAndOpen is like open, but takes the lock itself.
func (s *snapshot[T, K, S]) lockAndOpen() {
	defer s.host.RUnlock(s.host.RLock())
	s.open()
}

// close releases s, if it is open. It needs no lock.
func (s *snapshot[T, K, S]) close() {
	if s.first != nil {
		s.first = nil
		s.undo.open.Add(-1)
	}
}

// take returns the current states of the keys that start with prefix, sorted by key. No lock may be held.
func (s *snapshot[T, K, S]) take(prefix string) []S {
	if found, done := s.readPageOrOpen(prefix); done {
		return found
	}
	return s.readAndClose(context.Background(), prefix)
}

// readPageOrOpen returns the states for a prefix if they fit in one page, and few keys need
// sorting. Readers then share no counter, and writers record nothing. Otherwise it opens s.
func (s *snapshot[T, K, S]) readPageOrOpen(prefix string) (found []S, done bool) {
	defer s.host.RUnlock(s.lockToOpen())
	s.recordExpiry()

	if s.index.ShownLen() <= snapshotStep {
		found, done = s.tryPage(prefix, snapshotStep)
	} else if prefix != "" && s.index.IsSorted() {
		found, done = s.tryPage(prefix, maxPageKeys)
	}

	if !done {
		s.open()
	}
	return found, done
}

func (s *snapshot[T, K, S]) lockToOpen() (reader int) {
	if s.settles != nil {
		return s.settles.lockSettled(s.host)
	}
	return s.host.RLock()
}

// tryPage sorts one batch of keys, and returns the current states for a prefix. It fails if another
// reader is sorting, if unsorted keys remain, or if more than limit keys match. The caller must
// hold the lock.
func (s *snapshot[T, K, S]) tryPage(prefix string, limit int) (page []S, ok bool) {
	s.index.TryWithOrder(func() { s.index.Sort(sortBatch) })
	if !s.index.IsSorted() {
		return nil, false
	}

	if prefix == "" {
		page = make([]S, 0, min(s.index.ShownLen(), limit))
	}
	page, _, more := s.appendPage(page, prefix, prefix, limit)
	return page, !more
}

// readAndClose calls read, and then close.
func (s *snapshot[T, K, S]) readAndClose(ctx context.Context, prefix string) []S {
	defer s.close()
	return s.read(ctx, prefix)
}

// read returns the states of the keys that start with prefix, sorted by key. It may return nil if
// ctx is done. No lock may be held.
func (s *snapshot[T, K, S]) read(ctx context.Context, prefix string) []S {
	if s.size <= snapshotStep {
		return s.restore(s.readSmall(prefix), prefix)
	}

	var found []S
	if prefix == "" {
		found = make([]S, 0, s.shown)
	}
	found, ok := s.appendSorted(ctx, found, prefix)
	if !ok {
		return nil
	}
	return s.restore(found, prefix)
}

// appendSorted appends the current states of the keys with prefix to found, using the order of the
// index. It returns false if ctx is done.
func (s *snapshot[T, K, S]) appendSorted(ctx context.Context, found []S, prefix string) (_ []S, ok bool) {
	var page []S // separate from found, which is too large to grow under the lock
	next, more := prefix, true
	step := func() { page, next, more = s.appendPage(page[:0], prefix, next, snapshotStep) }
	// Keys that are added later are not part of the snapshot, so one sort is enough.
	ok = withSortedIndex(ctx, s.host, s.index, whileLocked, step)
	for found = append(found, page...); ok && more; found = append(found, page...) {
		ok = withOrder(ctx, s.host, s.index, whileLocked, func() {
			s.index.Sort(sortBatch) // so that other readers need not wait for their turn
			step()
		})
	}
	return found, ok
}

// appendPage reads up to limit of the sorted keys that start with prefix, beginning at from, and
// appends their states to page. It also returns the key to continue at, if there is one.
func (s *snapshot[T, K, S]) appendPage(page []S, prefix, from string, limit int) (_ []S, next string, more bool) {
	var keyer K
	keys := 0
	for item := range s.index.From(from) {
		key := keyer.Key(item)
		if !strings.HasPrefix(key, prefix) {
			break
		}
		if keys == limit {
			return page, key, true
		}
		keys++
		page = s.appendState(page, item)
	}
	return page, "", false
}

func (s *snapshot[T, K, S]) appendState(states []S, item *T) []S {
	if state := s.stateOf(item); s.exists(state, s.expiredThrough) {
		return append(states, state)
	}
	return states
}

// readSmall returns the current states for a prefix, for an index that fit in one page when s was
// opened. Unlike appendSorted, it waits for nothing but the read lock.
func (s *snapshot[T, K, S]) readSmall(prefix string) []S {
	for range quickAttempts {
		reader := s.host.RLock()
		page, ok := s.tryPage(prefix, snapshotStep)
		hasGrown := s.index.ShownLen() > snapshotStep
		s.host.RUnlock(reader)

		if ok {
			return page
		}
		if hasGrown {
			break
		}
	}
	return s.scan(prefix)
}

// scan is the last resort of readSmall, mainly for when another reader stalls while it sorts. It
// examines every key, and sorts the result itself.
//
// A delete moves the last item into the gap, so every item that was there when s was opened is below s.size.
func (s *snapshot[T, K, S]) scan(prefix string) (found []S) {
	var keyer K
	reader := s.host.RLock()
	for pos := range uint32(min(s.size, s.index.Len())) {
		if s.index.IsHidden(pos) {
			continue
		}
		if item := s.index.At(pos); strings.HasPrefix(keyer.Key(item), prefix) {
			found = s.appendState(found, item)
		}
	}
	s.host.RUnlock(reader)

	slices.SortFunc(found, func(a, b S) int { return strings.Compare(s.keyOf(a), s.keyOf(b)) })
	return found
}

// changed returns the keys with prefix that have changed since s was opened, and their states at that
// time.
func (s *snapshot[T, K, S]) changed(prefix string) (before map[string]S) {
	for e, end := s.first, s.undo.end.Load(); e != end; e = e.next {
		if _, ok := before[e.key]; ok || !strings.HasPrefix(e.key, prefix) {
			continue
		}
		if before == nil {
			before = make(map[string]S)
		}
		before[e.key] = e.before
	}
	return before
}

// restore returns the states in found, which are sorted by key, with all changes to the keys with
// prefix undone.
func (s *snapshot[T, K, S]) restore(found []S, prefix string) []S {
	before := s.changed(prefix)
	if len(before) == 0 {
		return found
	}
	restored := make([]S, 0, len(found))
	for _, key := range slices.Sorted(maps.Keys(before)) {
		i, ok := slices.BinarySearchFunc(found, key, func(state S, key string) int { return strings.Compare(s.keyOf(state), key) })
		restored, found = append(restored, found[:i]...), found[i:]
		if ok {
			found = found[1:]
		}
		if state := before[key]; s.exists(state, s.expiredThrough) {
			restored = append(restored, state)
		}
	}
	return append(restored, found...)
}
