package model

import (
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// The engine applies an edit one key at a time, and Get takes no lock. To make the edit appear at
// once, the map records the updates that it replaces, and Get returns those until the edit ends.

// A pendingEdit lists the changes that an unfinished edit has made to the index. It is only appended
// to, and is replaced by a larger copy when it is full.
type pendingEdit struct {
	time    clock.Timestamp // of all of the edit's updates
	count   atomic.Int32    // the number of changes that are filled in
	changes []replacement
	small   [5]replacement // backs changes at first
}

// A replacement is a change of one key's update. The field before is nil for a new key.
type replacement struct{ before, after *Stored }

// isEditNotice reports whether an argument of Prepare marks an edit. The engine passes an update
// with only a Time before an edit, and an empty update after it.
func isEditNotice(u *Update) bool {
	return u.Version == 0 && u.Expires == 0 && u.Space == "" && u.Key == nil
}

// noteEdit shows the pending edit, if there is one. Unless at is 0, it then begins another.
func (t *mapTables) noteEdit(at clock.Timestamp) {
	var next *pendingEdit
	if at != 0 {
		next = &pendingEdit{time: at}
		next.changes = next.small[:]
	}

	// Readers need the origins of the replaced updates until they can see the new ones.
	finished := t.pending.Swap(next)
	if finished != nil {
		for _, c := range finished.recorded() {
			t.origins.release(c.before)
			t.unshare(c.before)
		}
	}
}

// hideUntilEditEnds adds s to the pending edit. It must be called before s enters the index.
func (t *mapTables) hideUntilEditEnds(s *Stored) {
	e := t.pending.Load()
	n := e.count.Load()
	if int(n) == len(e.changes) {
		larger := &pendingEdit{time: e.time, changes: make([]replacement, 4*n)}
		copy(larger.changes, e.changes)
		larger.count.Store(n)
		t.pending.Store(larger)
		e = larger
	}

	e.changes[n].after = s
	e.count.Store(n + 1)
}

// setReplaced records the update that the latest change is about to replace. A reader uses it only
// after finding the new update in the index, so it needs no atomic store.
func (e *pendingEdit) setReplaced(old *Stored) { e.changes[e.count.Load()-1].before = old }

func (e *pendingEdit) recorded() []replacement { return e.changes[:e.count.Load()] }

// committed returns u, or the update that it replaced if u belongs to an unfinished edit. The
// argument is the result of a lookup in the index, and may be nil.
func (t *mapTables) committed(u *Stored) *Stored {
	if e := t.pending.Load(); e != nil {
		return e.undo(u)
	}
	return u
}

func (e *pendingEdit) undo(u *Stored) *Stored {
	if u == nil || u.time() != e.time {
		return u
	}
	changes := e.recorded()
	for i := len(changes) - 1; i >= 0; i-- {
		if changes[i].after == u {
			u = changes[i].before
		}
	}
	return u
}
