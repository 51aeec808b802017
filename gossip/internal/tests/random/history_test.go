//go:build long

package random

import (
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// expirySlack is how far from its deadline an item may disappear.
const expirySlack = 50 * time.Millisecond

// An item is one value, element, event, or addition. The models store its ID.
type item struct {
	id      int
	space   *space
	key     string
	expires time.Time // zero without a TTL

	write      *write   // added it; nil if that call failed
	removals   []*write // removed it after seeing it
	overwrites []*write // wrote its key later without seeing it, and so must win
	shadows    []*write // did not see it, and may or may not remove it
	moves      []*write

	left, right *item // in a sequence, its neighbors when it was inserted

	// missedTombstone records that a node could collect a later delete of the key before this item
	// arrived.
	missedTombstone bool
}

// mayBeAbsent reports whether a TTL or any write, on any node, explains that a node does not show it.
func (it *item) mayBeAbsent() bool {
	expired := !it.expires.IsZero() && time.Until(it.expires) <= expirySlack
	return expired || len(it.removals)+len(it.overwrites)+len(it.shadows) > 0
}

// isRemoved reports whether a write saw it and removed it for good. A move wins over a removal.
func (it *item) isRemoved() bool { return len(it.removals) > 0 && len(it.moves) == 0 }

func (it *item) String() string {
	text := fmt.Sprintf("item %d (%s %q) from %v", it.id, it.space.name, it.key, it.write)
	if len(it.removals) > 0 {
		text += fmt.Sprint(", removed by ", it.removals)
	}
	if len(it.overwrites) > 0 {
		text += fmt.Sprint(", overwritten by ", it.overwrites[0])
	}
	return text
}

// An effect lists the items that a write changes. See the fields of item.
type effect struct {
	added, removed, overwritten, shadowed, moved []*item
}

// A write is one call that changed a space.
type write struct {
	effect  effect
	space   *space
	author  *node
	through *attachment
	dot     clock.Dot
	at      time.Time

	confirmed   bool // Confirm returned nil for it
	isExposed   bool // a node that may have held it had an accident; see judgeStop
	holdersLost bool // every node that was known to hold it lost its state, and the loss is allowed
}

// tombstoneTime returns the time from which the write may leave nothing but a tombstone for its
// key. It returns false if the write sets a value without a TTL.
func (w *write) tombstoneTime() (time.Time, bool) {
	if len(w.effect.added) == 0 {
		return w.at, true
	}
	expires := w.effect.added[0].expires
	return expires, !expires.IsZero()
}

func (w *write) String() string {
	if w == nil {
		return "no write"
	}
	text := fmt.Sprintf("%v at %.3f s", w.dot, w.at.Sub(w.author.report.begin).Seconds())
	if w.confirmed {
		text += " (confirmed)"
	}
	if w.holdersLost {
		text += " (holders lost)"
	}
	return text
}

// contradiction returns an item which proves that a node that shows the given items lacks the
// write, or nil if there is none.
func (w *write) contradiction(shown map[*item]bool) *item {
	if w.space.transient {
		return nil
	}
	for _, it := range w.effect.added {
		if !shown[it] && !it.mayBeAbsent() {
			return it
		}
	}
	for _, it := range w.effect.removed {
		if shown[it] && it.isRemoved() {
			return it
		}
	}
	for _, it := range w.effect.overwritten {
		if shown[it] && unseenWrite(it) == noException {
			return it
		}
	}
	return nil
}

// A history records everything that was written in a run.
type history struct {
	items  []*item // indexed by ID
	writes []*write
	byKey  map[spaceKey][]*item
}

type spaceKey struct {
	space *space
	key   string
}

func (h *history) newItem(s *space, key string) *item {
	it := &item{id: len(h.items), space: s, key: key}
	h.items = append(h.items, it)
	h.byKey[spaceKey{s, key}] = append(h.byKey[spaceKey{s, key}], it)
	return it
}

// itemsOf returns all items that any node has tried to write to a key, oldest first.
func (h *history) itemsOf(s *space, key string) []*item { return h.byKey[spaceKey{s, key}] }

// lookup returns the item with an ID that a node shows in s, or nil if nobody wrote it there.
func (h *history) lookup(s *space, id int) *item {
	if id < 0 || id >= len(h.items) || h.items[id].space != s || h.items[id].write == nil {
		return nil
	}
	return h.items[id]
}

func (h *history) record(w *write) {
	h.writes = append(h.writes, w)
	for _, it := range w.effect.added {
		it.write = w
	}
	for _, it := range w.effect.removed {
		it.removals = append(it.removals, w)
	}
	for _, it := range w.effect.overwritten {
		it.overwrites = append(it.overwrites, w)
	}
	for _, it := range w.effect.shadowed {
		it.shadows = append(it.shadows, w)
	}
	for _, it := range w.effect.moved {
		it.moves = append(it.moves, w)
	}
}

// writesBy returns the writes that n has made so far.
func (h *history) writesBy(n *node) []*write {
	return filter(h.writes, func(w *write) bool { return w.author == n })
}

func idsOf(items []*item) (ids []int) {
	for _, it := range items {
		ids = append(ids, it.id)
	}
	return ids
}

func setOf(items []*item) map[*item]bool {
	set := make(map[*item]bool, len(items))
	for _, it := range items {
		set[it] = true
	}
	return set
}

func sorted(ids []int) []int {
	slices.Sort(ids)
	return ids
}
