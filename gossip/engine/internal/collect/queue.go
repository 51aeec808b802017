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
type Queue[R Replica] struct{ items pieces[R] }

// Len returns the number of items.
func (q *Queue[R]) Len() int { return q.items.count }

// First returns the earliest item. The queue must not be empty.
func (q *Queue[R]) First() Item[R] { return *q.items.at(0) }

// Add adds an item. retained returns how many of the queued updates are still retained. If most are
// not, Add removes their items.
func (q *Queue[R]) Add(one Item[R], waiting func() int) {
	if n := q.Len(); n >= 1024 && n >= 2*waiting() {
		q.Keep(Item[R].IsRetained)
	}
	p := &q.items
	if p.count == len(p.all)*pieceLen {
		p.all = append(p.all, make([]Item[R], pieceLen))
	}
	p.count++
	*p.at(p.count - 1) = one
	heap.Fix(p, p.count-1)
}

// Pop removes and returns the earliest item. The queue must not be empty.
func (q *Queue[R]) Pop() Item[R] {
	p, first := &q.items, q.First()
	*p.at(0) = *p.at(p.count - 1)
	p.truncate(p.count - 1)
	if p.count > 1 {
		heap.Fix(p, 0)
	}
	return first
}

// Filter removes the items for which keep returns false.
func (q *Queue[R]) Keep(which func(Item[R]) bool) {
	p, n := &q.items, 0
	for i := range p.count {
		if one := *p.at(i); which(one) {
			*p.at(n) = one
			n++
		}
	}
	p.truncate(n)
	heap.Init(p)
}

// chunkLen is the number of items in a chunk.
const pieceLen = 512

// chunkedHeap is a heap stored in fixed-size chunks, so that growing or shrinking it never copies
// all items.
type pieces[R Replica] struct {
	all   [][]Item[R] // at most one more than needed
	count int
}

func (p *pieces[R]) at(i int) *Item[R] { return &p.all[i/pieceLen][i%pieceLen] }

// Len, Less and Swap implement heap.Interface.
func (p *pieces[R]) Len() int { return p.count }
func (p *pieces[R]) Less(i, j int) bool {
	a, b := p.at(i), p.at(j)
	if a.Time != b.Time {
		return a.Time < b.Time
	}
	return cmp.Or(a.Replica.ID().Compare(b.Replica.ID()), cmp.Compare(a.Version, b.Version)) < 0
}
func (p *pieces[R]) Swap(i, j int) {
	a, b := p.at(i), p.at(j)
	*a, *b = *b, *a
}

// Push and Pop are unused, because passing an item as an interface value would allocate.
func (p *pieces[R]) Push(any) {}
func (p *pieces[R]) Pop() any { return nil }

// truncate keeps only the first n items, in storage order.
func (p *pieces[R]) truncate(n int) {
	need := (n + pieceLen - 1) / pieceLen
	for i := n; i < min(p.count, (need+1)*pieceLen); i++ {
		*p.at(i) = Item[R]{} // let the garbage collector free the replica
	}
	if p.count = n; len(p.all) > need+1 {
		clear(p.all[need+1:])
		p.all = updates.Fit(p.all[:need+1])
	}
}
