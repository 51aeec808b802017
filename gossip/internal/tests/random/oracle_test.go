//go:build long

package random

import (
	"cmp"
	"slices"
	"time"
)

// This file compares what a node shows with the history.

// items returns the items that n shows in an attached space.
func (n *node) items(s *space) (items []*item) {
	for _, id := range n.attached[s].workload.read() {
		if it := n.history.lookup(s, id); it != nil {
			items = append(items, it)
		} else {
			n.report.fail(neverWritten, "%v shows %d in %s", n, id, s.name)
		}
	}
	return items
}

// checkVisible checks that a write that has just returned is visible on its node, and that it has
// left alone the other items that the node showed before.
func checkVisible(w *write, before []*item) {
	n := w.author
	shown := setOf(n.items(w.space))
	for _, it := range w.effect.added {
		if !shown[it] {
			n.report.fail(notVisible, "%v lacks %v", n, it)
		}
	}
	for _, it := range w.effect.removed {
		if shown[it] {
			n.report.fail(notVisible, "%v still shows %v", n, it)
		}
	}
	for _, it := range before {
		if !shown[it] && !it.mayBeAbsent() && !w.space.transient {
			n.report.fail(dropped, "%v, by the write %v: %v", n, w, it)
		}
	}
}

// checkProgress checks what must hold at any time, and compares a space with the previous check.
func checkProgress(n *node, s *space) {
	a, items := n.attached[s], n.items(s)
	shown := make(map[*item]bool, len(items))
	for _, it := range items {
		if shown[it] {
			n.report.fail(duplicated, "%v: %v", n, it)
		}
		shown[it] = true
		if !it.expires.IsZero() && time.Since(it.expires) > expirySlack {
			n.report.fail(outlivedTTL, "%v: %v", n, it)
		}
		if a.gone[it] && it.isRemoved() {
			n.report.failUnless(cmp.Or(dirtyNode(n), lostRemovals(it.removals)), shownAgain, "%v: %v", n, it)
			delete(a.gone, it)
		}
	}
	for _, it := range a.shown {
		switch {
		case shown[it] || s.transient:
		case !it.mayBeAbsent():
			n.report.failUnless(cmp.Or(dirtyNode(n), lostItem(it)), dropped, "%v: %v", n, it)
		case slices.ContainsFunc(it.removals, n.holds):
			a.gone[it] = true
		}
	}
	a.shown = items
	checkReplies(n, s)
}

// checkWatch checks that the watch of a space has reported what reads show.
func checkWatch(n *node, s *space) {
	w := n.attached[s].workload
	if got, want := w.watched(), w.read(); !slices.Equal(got, want) {
		n.report.fail(watchDiffers, "%v, %s: the watch has %v, want %v", n, s.name, got, want)
	}
}

// checkOutcome checks a space on a node that has received everything.
func checkOutcome(n *node, s *space) {
	items := n.items(s)
	shown := setOf(items)
	for _, it := range n.history.items {
		switch {
		case it.space != s || it.write == nil:
		case s.transient:
			checkTransient(n, it, shown[it])
		case !shown[it] && !it.mayBeAbsent():
			n.report.failUnless(lostItem(it), lost, "%v: %v", n, it)
		case shown[it] && it.isRemoved():
			n.report.failUnless(lostRemovals(it.removals), revived, "%v: %v", n, it)
		case shown[it] && len(it.overwrites) > 0:
			n.report.failUnless(cmp.Or(unseenWrite(it), lostRemovals(it.overwrites)), olderWins, "%v: %v", n, it)
		}
	}
	checkOrder(n, items)
	checkReplies(n, s)
}

// checkTransient checks that an item is shown for as long as its author runs. If the author has
// detached the space since, the item may or may not be shown.
func checkTransient(n *node, it *item, shown bool) {
	author := it.write.author
	switch running := author.stopped.IsZero(); {
	case shown && it.mayBeAbsent() && running:
		n.report.fail(revived, "%v: %v", n, it)
	case shown && !running:
		n.report.fail(stalePresence, "%v: %v", n, it)
	case !shown && running && !it.mayBeAbsent() && author.attached[it.space] == it.write.through:
		n.report.fail(lost, "%v: %v", n, it)
	}
}

// checkOrder checks that each item of a sequence is still between the neighbors that it had when it
// was inserted, unless one of them was moved.
func checkOrder(n *node, items []*item) {
	index := map[*item]int{}
	for i, it := range items {
		if len(it.moves) == 0 {
			index[it] = i
		}
	}
	swapped := func(first, second *item) bool {
		i, hasFirst := index[first]
		j, hasSecond := index[second]
		return hasFirst && hasSecond && i > j
	}
	for _, it := range items {
		if swapped(it.left, it) || swapped(it, it.right) {
			n.report.fail(misordered, "%v: %v in %v", n, it, idsOf(items))
		}
	}
}
