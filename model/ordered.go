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
type sequenceState struct {
	runs      index.Table[*run]   // by path
	moves     index.Table[[]*run] // by origin: the concurrent moves of one element
	movedAway index.Table[bitset] // by path: the elements of a run that are origins in moves
	list      sequence.List[runData]
	shared    atomic.Bool // a snapshot of list was taken since its last change
}

// snapshot returns a copy of the list that later changes do not affect. A nil receiver is empty.
// The caller must exclude writers, usually by holding the host's lock.
func (s *sequenceState) snapshot() sequence.List[runData] {
	if s == nil {
		return sequence.List[runData]{}
	}
	s.shared.Store(true)
	return s.list
}

// updateRun calls f, which modifies rn, and then updates the list to match.
func (s *sequenceState) updateRun(rn *run, f func()) {
	was, shown, before := rn.insert, rn.listed, s.visible(rn)
	f()
	switch {
	case rn.insert == was:
	case rn.insert == nil:
		rn.listed = nil
	case was != nil && bytes.HasPrefix(rn.insert.Value, was.Value): // the author extended the run
		rn.listed.Data.insert.Store(rn.insert)
	default:
		rn.listed = newSequenceRun(rn.insert)
	}
	now := s.visible(rn)
	if rn.listed == shown && now == before {
		return
	}
	if s.shared.Load() {
		s.list.Freeze()
		s.shared.Store(false)
	}
	if rn.listed != shown {
		s.hide(shown, before)
		before = bitset{}
	}
	s.hide(shown, before.without(now))
	for from, to := range now.without(before).ranges() {
		s.list.Insert(sequence.Span[runData]{Run: rn.listed, From: from, To: to})
	}
}

func (s *sequenceState) hide(run *sequence.Run[runData], which bitset) {
	for from, to := range which.ranges() {
		s.list.Remove(sequence.Span[runData]{Run: run, From: from, To: to})
	}
}

// visible returns the elements of rn that belong in the list.
func (s *sequenceState) visible(rn *run) bitset {
	if rn.lostMove || rn.listed == nil {
		return bitset{}
	}
	return rn.remaining().without(s.movedAway.Get(rn.listed.Path))
}

// resolveMoves updates the moves after rn's insert has changed from was. Of several concurrent
// moves of one element, the latest wins.
func (s *sequenceState) resolveMoves(rn *run, was *Update) {
	if isMoved(was) {
		origin := moveOrigin(was)
		others := slices.DeleteFunc(slices.Clone(s.moves.Get(origin)), func(other *run) bool { return other == rn })
		if s.moves.Delete(origin); len(others) > 0 {
			s.moves.Set(strings.Clone(origin), others)
			s.pickLatestMove(others)
		} else {
			s.setMovedAway(origin, false)
		}
		s.updateRun(rn, func() { rn.lostMove = false })
	}
	if isMoved(rn.insert) {
		origin := moveOrigin(rn.insert)
		all := append(slices.Clone(s.moves.Get(origin)), rn)
		s.moves.Set(strings.Clone(origin), all)
		s.pickLatestMove(all)
		s.setMovedAway(origin, true)
	}
}

// setMovedAway hides an element at its origin while a move of it is retained, or stops hiding it.
// The first move also removes the element there, but another node's later move can arrive sooner,
// and the list would show the element twice in the meantime.
func (s *sequenceState) setMovedAway(origin string, away bool) {
	element, size := utf8.DecodeLastRuneInString(origin)
	if element >= sequence.MaxRunLen { // not a valid origin
		return
	}
	path := origin[:len(origin)-size]
	var one bitset
	one.addRange(int(element), int(element)+1)
	all := s.movedAway.Get(path).without(one)
	if away {
		all = all.union(one)
	}
	store := func() {
		if all == (bitset{}) {
			s.movedAway.Delete(path)
		} else {
			s.movedAway.Set(strings.Clone(path), all)
		}
	}
	if rn := s.runs.Get(path); rn != nil {
		s.updateRun(rn, store)
	} else {
		store()
	}
}

func (s *sequenceState) pickLatestMove(all []*run) {
	best := slices.MaxFunc(all, func(a, b *run) int { return compareUpdates(a.insert, b.insert) })
	for _, rn := range all {
		if outdone := rn != best; outdone != rn.lostMove {
			s.updateRun(rn, func() { rn.lostMove = outdone })
		}
	}
}
