package model

import "sync/atomic"

// A key makes a round trip if it changes, and returns to its reported state before the loop of a
// watch takes the change. The program may have read the key in between, so the watch reports both
// changes.
//
// That is free for a key that exists, because a watch may hold an entry for each of those anyway.
// But any number of keys can come and go while a loop is stalled, so transientKeys selects them.

// maxTransientKeys is the number of keys that come and go for which each batch has room. By the
// time the loop receives them, the omitted keys have gone too, so a loop that rereads the data ends
// up current.
const maxTransientKeys = 32

// smallBatch is the number of pending changes below which a watch keeps a skipped state of every
// key. It reports that state if it can decode neither the key's old state nor its new one.
const smallBatch = 8

// transientKeys decides which of the keys that come and go a watch reports.
type transientKeys struct {
	admitted int // in the pending batch

	// The hashes of the keys that the last two batches reported as deleted. A loop that reads each
	// reported key may have seen one of them recreated. Two batches are needed, because a reader
	// can see a write before the watch does.
	deleted atomic.Pointer[hashSet] // the loop sets it while Note may run; never modified afterward
	earlier *hashSet
}

// A hashSet is a set of the hashes of keys. A nil pointer to one is empty.
type hashSet map[uint32]bool

func (s *hashSet) has(hash uint32) bool { return s != nil && (*s)[hash] }

func (s *hashSet) len() int {
	if s == nil {
		return 0
	}
	return len(*s)
}

// with adds a hash to s, and returns s, or a new set if s is nil.
func (s *hashSet) with(hash uint32) *hashSet {
	if s == nil {
		s = &hashSet{}
	}
	(*s)[hash] = true
	return s
}

// admit reports whether the pending batch must keep a key that has come and gone. It rarely calls
// canDecode, which reports whether the key's value would cause an event.
func (t *transientKeys) admit(hash uint32, canDecode func() bool) bool {
	if t.deleted.Load().has(hash) || t.earlier.has(hash) {
		return true
	}

	// The last place is for a key that is certain to wake the loop.
	isLast := t.admitted == maxTransientKeys-1
	if t.admitted == maxTransientKeys || (isLast && !canDecode()) {
		return false
	}
	t.admitted++
	return true
}

// noteDeletes records the deletes of a batch, if it has any. The loop calls it before it reports
// them.
func (t *transientKeys) noteDeletes(deleted *hashSet) {
	if deleted != nil {
		t.deleted.Store(deleted)
	}
}

// noteTake records that the loop has taken n changes. Like Watcher.Take, it runs concurrently with
// neither Note nor the loop.
func (t *transientKeys) noteTake(n int) {
	t.admitted = 0
	switch {
	case n > 0:
		t.earlier = t.deleted.Swap(nil)
	case t.deleted.Load().len()+t.earlier.len() > bufferSlack: // an idle watch must not hold much
		t.earlier = nil
		t.deleted.Store(nil)
	}
}
