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
type runs struct {
	names  index.Table[*ordered]
	odd    index.Table[*run]      // updates with malformed keys; retained, but never read
	newest map[clock.Replica]*run // each replica's latest run, which it may still extend
	idle   index.Table[*run]      // by key: runs with no remaining elements that need a tombstone
	last   []*Update              // backs the last Effect's Superseded

	// lastRun is the run that this handle wrote last. lastDot identifies that write, which may not
	// have been applied yet.
	own     *run
	written clock.Dot
}

// run holds the retained updates of one run.
type run struct {
	updates []*Update // never modified in place
	insert  *Update   // the insert with the most elements, or nil
	count   int       // number of elements in insert
	shown   *sequence.Run[content]
	outdone bool // a later move put its element elsewhere
	idle    bool
}

// The Kind of an insert is the Kind of its elements' encoding, plus these flags.
const (
	kindText  Kind = 1 << 2 // the value is text
	kindMark  Kind = 1 << 3 // the update is a remove, not an insert
	kindMoved Kind = 1 << 4 // the insert moves one existing element
)

func isInsert(u *Update) bool { return u.Kind&(Tombstone|kindMark) == 0 }

// isMoved reports whether the insert u, which may be nil, is a move.
func isMoved(u *Update) bool { return u != nil && u.Kind&kindMoved != 0 }

// supersedesRun implements Model.Supersedes.
func supersedesRun(a, b *Update) bool {
	switch {
	case compare(a, b) <= 0 || !bytes.Equal(a.Key, b.Key):
		return false
	case a.IsTombstone():
		return true
	case a.Kind != b.Kind:
		return false
	case isInsert(a):
		return bytes.HasPrefix(a.Value, b.Value)
	}
	return marksOf(b.Value).without(marksOf(a.Value)) == marks{}
}

// runKey is the parsed key of an update. Its strings alias the update.
type spot struct {
	name, place string
	valid       bool // the key is well formed
}

// find parses u's key, and returns its run, or nil if no update of the run is retained.
func (r *runs) find(u *Update) (spot, *run) {
	name, place, ok := splitKey(u.Key)
	s := spot{name, aliasOf(place), ok}
	if o := r.names.Get(name); ok && o != nil {
		if g := o.runs.Get(s.place); g != nil {
			return s, g
		}
	}
	if s.valid = ok && sequence.Check(s.place) == nil; s.valid {
		return s, nil
	}
	return s, r.odd.Get(keyOf(u))
}

// apply implements Model.Apply.
func (r *runs) apply(u *Update) Effect {
	at, g := r.find(u)
	if g == nil {
		g = new(run)
	}
	for _, old := range g.updates {
		switch {
		case old.Dot == u.Dot:
			return Effect{}
		case supersedesRun(old, u):
			return Effect{Redundant: true}
		}
	}
	clear(r.last)
	r.last = r.last[:0]
	stay := make([]*Update, 0, len(g.updates)+1)
	for _, old := range g.updates {
		if supersedesRun(u, old) {
			r.last = append(r.last, old)
		} else {
			stay = append(stay, old)
		}
	}
	r.put(at, u, g, append(stay, u))
	if u.Dot == r.written {
		r.own = g
	}
	return Effect{Superseded: r.last}
}

// discard implements Model.Discard.
func (r *runs) discard(u *Update) {
	at, g := r.find(u)
	if g == nil {
		return
	}
	stay := slices.DeleteFunc(slices.Clone(g.updates), func(o *Update) bool { return o.Dot == u.Dot })
	if len(stay) < len(g.updates) {
		r.put(at, u, g, stay)
	}
}

// verify implements Verifier.Verify.
func (r *runs) holds(u *Update) bool {
	_, g := r.find(u)
	return g != nil && slices.ContainsFunc(g.updates, func(held *Update) bool { return isHeld(held, u) })
}

// put replaces the updates of rn, the run that u belongs to. It also replaces the table keys, which
// alias one of those updates.
func (r *runs) put(at spot, u *Update, g *run, updates []*Update) {
	if !at.valid {
		r.odd.Delete(keyOf(u))
		if g.updates = updates; len(updates) > 0 {
			r.odd.Set(keyOf(updates[0]), g)
		}
		return
	}
	o := r.names.Get(at.name)
	if o == nil {
		o = new(ordered)
		r.names.Set(strings.Clone(at.name), o)
	}
	was := g.insert
	o.change(g, func() {
		g.updates = updates
		if g.insert = longest(updates); g.insert != was {
			g.count = countOf(g.insert)
		}
	})
	o.runs.Delete(at.place)
	if len(updates) > 0 {
		_, place, _ := splitKey(updates[0].Key)
		o.runs.Set(aliasOf(place), g)
	} else if o.runs.Len() == 0 {
		r.names.Delete(at.name)
	}
	if was != g.insert {
		o.settle(g, was)
		r.follow(g, was)
	}
	if idle := g.isIdle(); idle != g.idle {
		if g.idle = idle; idle {
			r.idle.Set(string(u.Key), g)
		} else {
			r.idle.Delete(keyOf(u))
		}
	}
}

// trackLastInsert updates r.lastInsert after rn's insert has changed from was.
func (r *runs) follow(g *run, was *Update) {
	if was != nil && r.newest[was.Replica] == g {
		delete(r.newest, was.Replica)
	}
	if g.insert == nil || isMoved(g.insert) {
		return
	}
	if last := r.newest[g.insert.Replica]; last == nil || last.insert.Version < g.insert.Version {
		if r.newest == nil {
			r.newest = make(map[clock.Replica]*run)
		}
		r.newest[g.insert.Replica] = g
	}
}

// longestInsert returns the insert with the most elements. The latest one wins a tie.
func longest(updates []*Update) *Update {
	var best *Update
	for _, u := range updates {
		if isInsert(u) && (best == nil || len(u.Value) > len(best.Value) || len(u.Value) == len(best.Value) && compare(u, best) > 0) {
			best = u
		}
	}
	return best
}

// removed returns the elements that the run's removes cover.
func (g *run) removed() (all marks) {
	for _, u := range g.updates {
		if u.Kind == kindMark {
			all = all.or(marksOf(u.Value))
		}
	}
	return all
}

// remaining returns the elements that have not been removed.
func (g *run) left() marks {
	return marksTo(g.count).without(g.removed())
}

// needsTombstone reports whether no elements remain, but the run still has updates that cannot be
// collected.
func (g *run) isIdle() bool {
	return g.left() == marks{} && slices.ContainsFunc(g.updates, func(u *Update) bool { return !u.IsTombstone() })
}
