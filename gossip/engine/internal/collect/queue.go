package collect

import (
	"cmp"
	"container/heap"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
)

// Replica is the view that a queue needs of an update's replica.
type Replica interface {
	comparable
	ID() clock.Replica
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

// Queue is a priority queue of items, ordered by time. Duplicate items are adjacent. The zero value
// is empty. It is not safe for concurrent use.
type Queue[R Replica] struct{ items chunkedHeap[R] }

// Len returns the number of items.
func (q *Queue[R]) Len() int { return q.items.count }

// First returns the earliest item. The queue must not be empty.
func (q *Queue[R]) First() Item[R] { return *q.items.at(0) }

// Add adds an item. retained returns how many of the queued updates are still retained. If most are
// not, Add removes their items.
func (q *Queue[R]) Add(item Item[R], retained func() int) {
	if n := q.Len(); n >= 1024 && n >= 2*retained() {
		q.Filter(Item[R].IsRetained)
	}
	h := &q.items
	if h.count == len(h.chunks)*chunkLen {
		h.chunks = append(h.chunks, make([]Item[R], chunkLen))
	}
	h.count++
	*h.at(h.count - 1) = item
	heap.Fix(h, h.count-1)
}

// Pop removes and returns the earliest item. The queue must not be empty.
func (q *Queue[R]) Pop() Item[R] {
	h, first := &q.items, q.First()
	*h.at(0) = *h.at(h.count - 1)
	h.truncate(h.count - 1)
	if h.count > 1 {
		heap.Fix(h, 0)
	}
	return first
}

// Filter removes the items for which keep returns false.
func (q *Queue[R]) Filter(keep func(Item[R]) bool) {
	h, n := &q.items, 0
	for i := range h.count {
		if item := *h.at(i); keep(item) {
			*h.at(n) = item
			n++
		}
	}
	h.truncate(n)
	heap.Init(h)
}

// chunkLen is the number of items in a chunk.
const chunkLen = 512

// chunkedHeap is a heap stored in fixed-size chunks, so that growing or shrinking it never copies
// all items.
type chunkedHeap[R Replica] struct {
	chunks [][]Item[R] // at most one more than needed
	count  int
}

func (h *chunkedHeap[R]) at(i int) *Item[R] { return &h.chunks[i/chunkLen][i%chunkLen] }

// Len, Less and Swap implement heap.Interface.
func (h *chunkedHeap[R]) Len() int { return h.count }
func (h *chunkedHeap[R]) Less(i, j int) bool {
	a, b := h.at(i), h.at(j)
	if a.Time != b.Time {
		return a.Time < b.Time
	}
	return cmp.Or(a.Replica.ID().Compare(b.Replica.ID()), cmp.Compare(a.Version, b.Version)) < 0
}
func (h *chunkedHeap[R]) Swap(i, j int) {
	a, b := h.at(i), h.at(j)
	*a, *b = *b, *a
}

// Push and Pop are unused, because passing an item as an interface value would allocate.
func (h *chunkedHeap[R]) Push(any) {}
func (h *chunkedHeap[R]) Pop() any { return nil }

// truncate keeps only the first n items, in storage order.
func (h *chunkedHeap[R]) truncate(n int) {
	need := (n + chunkLen - 1) / chunkLen
	for i := n; i < min(h.count, (need+1)*chunkLen); i++ {
		*h.at(i) = Item[R]{} // let the garbage collector free the replica
	}
	if h.count = n; len(h.chunks) > need+1 {
		clear(h.chunks[need+1:])
		h.chunks = updates.Shrink(h.chunks[:need+1])
	}
}
