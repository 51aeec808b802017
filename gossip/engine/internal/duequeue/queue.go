package duequeue

import (
	"cmp"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
)

// Replica is the view that a queue needs of an update's replica.
type Replica interface {
	comparable
	ReplicaID() clock.Replica
	Retains(clock.Version) bool
}

// Item identifies an update that will expire, or a dead update that is waiting to be collected. The
// update may have been superseded since it was queued.
type Item[R Replica] struct {
	Time    clock.Timestamp // the expiry time, or the time that must be stable before collection
	Replica R
	Version clock.Version
}

// IsRetained reports whether the replica still retains the update.
func (i Item[R]) IsRetained() bool { return i.Replica.Retains(i.Version) }

// before reports whether i comes before other in a queue.
func (i *Item[R]) before(other *Item[R]) bool {
	switch {
	case i.Time != other.Time:
		return i.Time < other.Time
	case i.Replica == other.Replica:
		return i.Version < other.Version
	}
	return cmp.Or(i.Replica.ReplicaID().Compare(other.Replica.ReplicaID()), cmp.Compare(i.Version, other.Version)) < 0
}

// Queue is a priority queue of items, ordered by time. Duplicate items are adjacent. Every
// operation takes O(log n). The zero value is empty. It is not safe for concurrent use.
type Queue[R Replica] struct {
	items   chunkedHeap[R]
	merged  *Queue[R] // the items that Merge has added and Settle has yet to move; nil if there are none
	adds    uint      // counts the calls to Add
	unswept int       // the sweep in progress has yet to check the items below this index
}

// A sweep removes the items whose updates are no longer retained, a few with each Add.
const (
	minSweep   = 768 // the length of the shortest queue that is swept
	sweepEvery = 64  // the number of Adds between decisions to start a sweep
	sweepStep  = 4   // the number of items that one Add checks
)

// Len returns the number of items.
func (q *Queue[R]) Len() int {
	n := 0
	for ; q != nil; q = q.merged {
		n += q.items.count
	}
	return n
}

// First returns the earliest item. The queue must not be empty.
func (q *Queue[R]) First() Item[R] { return *q.firstHeap().at(0) }

// firstHeap returns the heap that has the earliest item.
func (q *Queue[R]) firstHeap() *chunkedHeap[R] {
	first := &q.items
	for q = q.merged; q != nil; q = q.merged {
		if h := &q.items; h.count > 0 && (first.count == 0 || h.at(0).before(first.at(0))) {
			first = h
		}
	}
	return first
}

// Merge moves the items of other to q in constant time. Operations on q are then slower until
// [Queue.Settle] has returned true. The other queue must not have such a merge pending.
func (q *Queue[R]) Merge(other *Queue[R]) {
	if other.items.count > q.items.count { // move the smaller heap
		q.items, other.items = other.items, q.items
		q.unswept = 0
	}
	if other.items.count > 0 {
		q.merged = &Queue[R]{items: other.items, merged: q.merged}
	}
	*other = Queue[R]{}
}

// Settle moves up to n merged items into the main heap, and reports whether none remain.
func (q *Queue[R]) Settle(n int) bool {
	for q.merged != nil {
		switch h := &q.merged.items; {
		case h.count == 0:
			q.merged = q.merged.merged
		case n == 0:
			return false
		default:
			q.items.push(*h.at(h.count - 1))
			h.dropLast()
			n--
		}
	}
	return true
}

// Add adds an item. retained returns how many of the queued updates are still retained. If most are
// not, this and the following calls remove their items.
func (q *Queue[R]) Add(item Item[R], retained func() int) {
	q.adds++
	if n := q.items.count; q.unswept == 0 && q.adds%sweepEvery == 0 && n >= minSweep && n >= 2*retained() {
		q.unswept = n
	}
	q.sweep()
	q.items.push(item)
}

// sweep continues the sweep in progress, if any. It can miss an item that the heap moves meanwhile,
// which is then left to the next sweep.
func (q *Queue[R]) sweep() {
	q.unswept = min(q.unswept, q.items.count)
	for range min(sweepStep, q.unswept) {
		q.unswept--
		if !q.items.at(q.unswept).IsRetained() {
			q.items.remove(q.unswept)
		}
	}
}

// Pop removes and returns the earliest item. The queue must not be empty.
func (q *Queue[R]) Pop() Item[R] {
	h := q.firstHeap()
	first := *h.at(0)
	h.remove(0)
	return first
}

// chunkLen is the number of items in a chunk.
const chunkLen = 512

// chunkedHeap is a binary heap stored in fixed-size chunks, so that growing or shrinking it never
// copies all items. The first chunk grows on demand, because each space has its own queues.
type chunkedHeap[R Replica] struct {
	chunks [][]Item[R] // at most one more than needed
	count  int
}

func (h *chunkedHeap[R]) at(i int) *Item[R] { return &h.chunks[i/chunkLen][i%chunkLen] }

func (h *chunkedHeap[R]) push(item Item[R]) {
	if h.count == len(h.chunks)*chunkLen {
		h.chunks = append(h.chunks, make([]Item[R], 0, min(h.count, chunkLen)))
	}
	if chunk := &h.chunks[h.count/chunkLen]; h.count%chunkLen == len(*chunk) {
		*chunk = append(*chunk, item)
	}

	h.count++
	h.place(h.count-1, item)
}

// remove removes the item at index i.
func (h *chunkedHeap[R]) remove(i int) {
	last := *h.at(h.count - 1)
	h.dropLast()
	if i < h.count {
		h.place(i, last)
	}
}

// place adds an item to a heap that has a gap at index i. It moves the gap down to a leaf, and then
// up to where the item belongs, which is usually near the leaves.
func (h *chunkedHeap[R]) place(i int, item Item[R]) {
	for child := 2*i + 1; child < h.count; i, child = child, 2*child+1 {
		if child+1 < h.count && h.at(child+1).before(h.at(child)) {
			child++
		}
		*h.at(i) = *h.at(child)
	}
	for ; i > 0 && item.before(h.at((i-1)/2)); i = (i - 1) / 2 {
		*h.at(i) = *h.at((i - 1) / 2)
	}
	*h.at(i) = item
}

// dropLast drops the last item in storage order.
func (h *chunkedHeap[R]) dropLast() {
	h.count--
	*h.at(h.count) = Item[R]{} // let the garbage collector free the replica
	if need := (h.count + chunkLen - 1) / chunkLen; len(h.chunks) > need+1 {
		clear(h.chunks[need+1:])
		h.chunks = updates.Shrink(h.chunks[:need+1])
	}
}
