package model

import (
	"context"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// An index is sorted by the readers that need its order, so that writes do not pay for it. Those
// readers must exclude each other as well as writers, which the read lock does not do.

// These limits bound how long sorting blocks writers.
const (
	sortBatch     = 128  // keys that are added to the order at a time
	maxLockedSort = 4096 // a larger backlog is sorted without the lock
)

// withSortedIndex brings the order of x up to date, and then calls f as whileFrozen does. It returns
// false if the space is detached or ctx is done.
func withSortedIndex[T any, K index.Keyer[T]](ctx context.Context, h Host, x *index.Index[T, K], f func()) bool {
	// Each pass blocks writers only briefly. They may add keys between passes, so f must run in the same
	// pass that finishes the sorting.
	for first := true; ; first = false {
		done := false
		var backlog *index.Sorter[T, K]
		ok := whileFrozen(ctx, h, func() {
			if sorted := x.SortedLen(); first && x.ShownLen()-sorted > maxLockedSort+sorted {
				backlog = x.NewSorter()
				return
			}
			done = x.Sort(sortBatch)
			if done {
				f()
			}
		})
		if !ok {
			return false
		}
		if done {
			return true
		}
		if backlog != nil {
			backlog.Sort()
			// The index tracks changes until the commit, and the next reader can use the result.
			whileFrozen(context.WithoutCancel(ctx), h, backlog.Commit)
		}
	}
}

// whileFrozen calls f at a point where the model cannot change and every watch has received all
// changes. Such calls never overlap. It returns false if the space is detached or ctx is done.
func whileFrozen(ctx context.Context, h Host, f func()) bool {
	for range h.Watch(ctx, &startHook{f}) {
		return true
	}
	return false
}

// startHook is a Watcher that only calls a function from Start.
type startHook struct{ start func() }

func (p *startHook) Start()      { p.start() }
func (p *startHook) Note(Change) {}
func (p *startHook) Take() bool  { return true }
func (p *startHook) Len() int    { return 0 }
