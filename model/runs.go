package model

import (
	"bytes"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// runStore holds named sequences, and is the state of a List or Text. Elements that are inserted
// together form a run. All updates of a run have the same key, which consists of the sequence's
// name and the run's path. There are three kinds:
//
//	insert     holds the elements; the author may extend the run with a longer insert
//	remove     holds the set of all elements removed so far
//	tombstone  all elements are removed, and the author will not extend the run
//
// An update supersedes earlier ones whose effect it includes. A tombstone therefore leaves nothing
// of its run, and can be collected, because no update depends on another to find its position.
//
// Only a node that knows that the author will not extend the run may write a tombstone. Otherwise a
// later insert could bring the removed elements back. Other nodes write a remove of all elements,
// and tend adds the tombstone when that is safe.
type runStore struct {
	byName     index.Table[*sequenceState]
	malformed  index.Table[*run]      // updates with malformed keys; retained, but never read
	lastInsert map[clock.Replica]*run // each replica's latest run, which it may still extend
	empty      index.Table[*run]      // by key: runs with no remaining elements that need a tombstone
	superseded []*Update              // backs the last Effect's Superseded

	// lastRun is the run that this handle wrote last. lastDot identifies that write, which may not
	// have been applied yet.
	lastRun *run
	lastDot clock.Dot
}

// run holds the retained updates of one run.
type run struct {
	updates  []*Update              // never modified in place
	insert   *Update                // the insert with the most elements, or nil
	count    int                    // number of elements in insert
	listed   *sequence.Run[runData] // insert, as it appears in the list
	lostMove bool                   // a later move put its element elsewhere
	queued   bool                   // the run is in runStore.empty
}

// The Kind of an insert is the Kind of its elements' encoding, plus these flags.
const (
	kindText   Kind = 1 << 2 // the value is text
	kindRemove Kind = 1 << 3 // the update is a remove, not an insert
	kindMoved  Kind = 1 << 4 // the insert moves one existing element
)

func isInsert(u *Update) bool { return u.Kind&(Tombstone|kindRemove) == 0 }

// isMoved reports whether the insert u, which may be nil, is a move.
func isMoved(u *Update) bool { return u != nil && u.Kind&kindMoved != 0 }

// supersedesRun implements Model.Supersedes.
func supersedesRun(a, b *Update) bool {
	switch {
	case compareUpdates(a, b) <= 0 || !bytes.Equal(a.Key, b.Key):
		return false
	case a.IsTombstone():
		return true
	case a.Kind != b.Kind:
		return false
	case isInsert(a):
		return bytes.HasPrefix(a.Value, b.Value)
	}
	return parseBitset(b.Value).without(parseBitset(a.Value)) == bitset{}
}

// runKey is the parsed key of an update. Its strings alias the update.
type runKey struct {
	name, path string
	valid      bool // the key is well formed
}

// find parses u's key, and returns its run, or nil if no update of the run is retained.
func (r *runStore) find(u *Update) (runKey, *run) {
	name, path, ok := splitKey(u.Key)
	s := runKey{name, unsafeString(path), ok}
	if o := r.byName.Get(name); ok && o != nil {
		if rn := o.runs.Get(s.path); rn != nil {
			return s, rn
		}
	}
	if s.valid = ok && sequence.Check(s.path) == nil; s.valid {
		return s, nil
	}
	return s, r.malformed.Get(keyOf(u))
}

// apply implements Model.Apply.
func (r *runStore) apply(u *Update) Effect {
	at, rn := r.find(u)
	if rn == nil {
		rn = new(run)
	}
	for _, old := range rn.updates {
		switch {
		case old.Dot == u.Dot:
			return Effect{}
		case supersedesRun(old, u):
			return Effect{Redundant: true}
		}
	}
	clear(r.superseded)
	r.superseded = r.superseded[:0]
	kept := make([]*Update, 0, len(rn.updates)+1)
	for _, old := range rn.updates {
		if supersedesRun(u, old) {
			r.superseded = append(r.superseded, old)
		} else {
			kept = append(kept, old)
		}
	}
	r.put(at, u, rn, append(kept, u))
	if u.Dot == r.lastDot {
		r.lastRun = rn
	}
	return Effect{Superseded: r.superseded}
}

// discard implements Model.Discard.
func (r *runStore) discard(u *Update) {
	at, rn := r.find(u)
	if rn == nil {
		return
	}
	kept := slices.DeleteFunc(slices.Clone(rn.updates), func(o *Update) bool { return o.Dot == u.Dot })
	if len(kept) < len(rn.updates) {
		r.put(at, u, rn, kept)
	}
}

// verify implements Verifier.Verify.
func (r *runStore) verify(u *Update) bool {
	_, rn := r.find(u)
	return rn != nil && slices.ContainsFunc(rn.updates, func(held *Update) bool { return sameUpdate(held, u) })
}

// put replaces the updates of rn, the run that u belongs to. It also replaces the table keys, which
// alias one of those updates.
func (r *runStore) put(at runKey, u *Update, rn *run, updates []*Update) {
	if !at.valid {
		r.malformed.Delete(keyOf(u))
		if rn.updates = updates; len(updates) > 0 {
			r.malformed.Set(keyOf(updates[0]), rn)
		}
		return
	}
	o := r.byName.Get(at.name)
	if o == nil {
		o = new(sequenceState)
		r.byName.Set(strings.Clone(at.name), o)
	}
	was := rn.insert
	o.updateRun(rn, func() {
		rn.updates = updates
		if rn.insert = longestInsert(updates); rn.insert != was {
			rn.count = elementCount(rn.insert)
		}
	})
	o.runs.Delete(at.path)
	if len(updates) > 0 {
		_, path, _ := splitKey(updates[0].Key)
		o.runs.Set(unsafeString(path), rn)
	} else if o.runs.Len() == 0 {
		r.byName.Delete(at.name)
	}
	if was != rn.insert {
		o.resolveMoves(rn, was)
		r.trackLastInsert(rn, was)
	}
	if idle := rn.needsTombstone(); idle != rn.queued {
		if rn.queued = idle; idle {
			r.empty.Set(string(u.Key), rn)
		} else {
			r.empty.Delete(keyOf(u))
		}
	}
}

// trackLastInsert updates r.lastInsert after rn's insert has changed from was.
func (r *runStore) trackLastInsert(rn *run, was *Update) {
	if was != nil && r.lastInsert[was.Replica] == rn {
		delete(r.lastInsert, was.Replica)
	}
	if rn.insert == nil || isMoved(rn.insert) {
		return
	}
	if last := r.lastInsert[rn.insert.Replica]; last == nil || last.insert.Version < rn.insert.Version {
		if r.lastInsert == nil {
			r.lastInsert = make(map[clock.Replica]*run)
		}
		r.lastInsert[rn.insert.Replica] = rn
	}
}

// longestInsert returns the insert with the most elements. The latest one wins a tie.
func longestInsert(updates []*Update) *Update {
	var best *Update
	for _, u := range updates {
		if isInsert(u) && (best == nil || len(u.Value) > len(best.Value) || len(u.Value) == len(best.Value) && compareUpdates(u, best) > 0) {
			best = u
		}
	}
	return best
}

// removed returns the elements that the run's removes cover.
func (rn *run) removed() (all bitset) {
	for _, u := range rn.updates {
		if u.Kind == kindRemove {
			all = all.union(parseBitset(u.Value))
		}
	}
	return all
}

// remaining returns the elements that have not been removed.
func (rn *run) remaining() bitset {
	return bitsetUpTo(rn.count).without(rn.removed())
}

// needsTombstone reports whether no elements remain, but the run still has updates that cannot be
// collected.
func (rn *run) needsTombstone() bool {
	return rn.remaining() == bitset{} && slices.ContainsFunc(rn.updates, func(u *Update) bool { return !u.IsTombstone() })
}
