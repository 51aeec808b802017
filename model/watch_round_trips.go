package model

import "sync"

// A key makes a round trip if it changes, and returns to its reported state before the loop of a
// watch takes the change. The program may have read the key in between, so the watch reports both
// changes.
//
// That is free for a key that exists, because a watch may hold an entry for each of those anyway.
// But any number of keys can come and go while a loop is stalled, so transientKeys selects them.

// maxTransientKeys is the number of keys that come and go for which each batch has room. The loop
// receives them after the omitted ones have gone too, so it can then read the current data.
const maxTransientKeys = 32

// smallBatch is the number of pending changes below which a watch keeps a skipped state of every
// key. It reports that state if it can decode neither the key's old state nor its new one.
const smallBatch = 8

// transientKeys decides which of the keys that come and go a watch reports.
type transientKeys struct {
	admitted int // in the pending batch

	// The hashes of the keys that the last two batches reported as deleted. A loop that reads each
	// reported key may have found one of them back. It takes two batches, because a reader can see a
	// write before the watch does.
	mu               sync.Mutex
	deleted, earlier map[uint32]bool
}

// admit reports whether the pending batch must keep a key that has come and gone. It rarely calls
// canDecode, which reports whether the key's value would cause an event.
func (t *transientKeys) admit(hash uint32, canDecode func() bool) bool {
	t.mu.Lock()
	wasReported := t.deleted[hash] || t.earlier[hash]
	t.mu.Unlock()
	if wasReported {
		return true
	}

	// The last place is for a key that is certain to wake the loop.
	isLast := t.admitted == maxTransientKeys-1
	if t.admitted == maxTransientKeys || isLast && !canDecode() {
		return false
	}
	t.admitted++
	return true
}

// noteDelete records that the loop is about to report a delete. Only the loop calls it.
func (t *transientKeys) noteDelete(hash uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.deleted == nil {
		t.deleted = map[uint32]bool{}
	}
	t.deleted[hash] = true
}

// noteTake records that the loop has taken n changes. Like Watcher.Take, it runs concurrently with
// neither Note nor the loop.
func (t *transientKeys) noteTake(n int) {
	t.admitted = 0
	switch {
	case n > 0:
		t.earlier = t.deleted
		t.deleted = nil
	case len(t.deleted)+len(t.earlier) > bufferSlack: // an idle watch must not hold much
		t.earlier = nil
		t.deleted = nil
	}
}
