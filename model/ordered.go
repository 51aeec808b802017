package model

import (
	"bytes"
	"slices"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// sequenceState is the state of one list or text: its runs, and their visible elements in order.
type ordered struct {
	runs   index.Table[*run]   // by path
	moved  index.Table[[]*run] // by origin: the concurrent moves of one element
	away   index.Table[marks]  // by path: the elements of a run that are origins in moves
	list   sequence.List[content]
	copied atomic.Bool // a snapshot of list was taken since its last change
}

// snapshot returns a copy of the list that later changes do not affect. A nil receiver is empty.
// The caller must exclude writers, usually by holding the host's lock.
func (o *ordered) copy() sequence.List[content] {
	if o == nil {
		return sequence.List[content]{}
	}
	o.copied.Store(true)
	return o.list
}

// updateRun calls f, which modifies rn, and then updates the list to match.
func (o *ordered) change(g *run, f func()) {
	was, shown, before := g.insert, g.shown, o.visible(g)
	f()
	switch {
	case g.insert == was:
	case g.insert == nil:
		g.shown = nil
	case was != nil && bytes.HasPrefix(g.insert.Value, was.Value): // the author extended the run
		g.shown.Data.insert.Store(g.insert)
	default:
		g.shown = newContent(g.insert)
	}
	now := o.visible(g)
	if g.shown == shown && now == before {
		return
	}
	if o.copied.Load() {
		o.list.Freeze()
		o.copied.Store(false)
	}
	if g.shown != shown {
		o.hide(shown, before)
		before = marks{}
	}
	o.hide(shown, before.without(now))
	for from, to := range now.without(before).spans() {
		o.list.Show(sequence.Span[content]{Run: g.shown, From: from, To: to})
	}
}

func (o *ordered) hide(run *sequence.Run[content], which marks) {
	for from, to := range which.spans() {
		o.list.Hide(sequence.Span[content]{Run: run, From: from, To: to})
	}
}

// visible returns the elements of rn that belong in the list.
func (o *ordered) visible(g *run) marks {
	if g.outdone || g.shown == nil {
		return marks{}
	}
	return g.left().without(o.away.Get(g.shown.Place))
}

// resolveMoves updates the moves after rn's insert has changed from was. Of several concurrent
// moves of one element, the latest wins.
func (o *ordered) settle(g *run, was *Update) {
	if isMoved(was) {
		origin := originOf(was)
		others := slices.DeleteFunc(slices.Clone(o.moved.Get(origin)), func(other *run) bool { return other == g })
		if o.moved.Delete(origin); len(others) > 0 {
			o.moved.Set(strings.Clone(origin), others)
			o.choose(others)
		} else {
			o.setAway(origin, false)
		}
		o.change(g, func() { g.outdone = false })
	}
	if isMoved(g.insert) {
		origin := originOf(g.insert)
		all := append(slices.Clone(o.moved.Get(origin)), g)
		o.moved.Set(strings.Clone(origin), all)
		o.choose(all)
		o.setAway(origin, true)
	}
}

// setMovedAway hides an element at its origin while a move of it is retained, or stops hiding it.
// The first move also removes the element there, but another node's later move can arrive sooner,
// and the list would show the element twice in the meantime.
func (o *ordered) setAway(origin string, away bool) {
	element, size := utf8.DecodeLastRuneInString(origin)
	if element >= sequence.MaxCount { // not a valid origin
		return
	}
	place := origin[:len(origin)-size]
	var one marks
	one.set(int(element), int(element)+1)
	all := o.away.Get(place).without(one)
	if away {
		all = all.or(one)
	}
	store := func() {
		if all == (marks{}) {
			o.away.Delete(place)
		} else {
			o.away.Set(strings.Clone(place), all)
		}
	}
	if g := o.runs.Get(place); g != nil {
		o.change(g, store)
	} else {
		store()
	}
}

func (o *ordered) choose(all []*run) {
	best := slices.MaxFunc(all, func(a, b *run) int { return compare(a.insert, b.insert) })
	for _, g := range all {
		if outdone := g != best; outdone != g.outdone {
			o.change(g, func() { g.outdone = outdone })
		}
	}
}
