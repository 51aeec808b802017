package model

import (
	"context"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// An index is sorted by the readers that need its order, so that writes do not pay for it. They
// hold only the read lock. They take turns sorting a small backlog of keys. For a large one, one
// reader takes the lead and sorts it, while the others wait.

// These limits bound how long sorting blocks writers.
const (
	sortBatch       = 128  // keys that are added to the order at a time
	maxSmallBacklog = 1024 // one reader sorts a larger backlog, without the lock if that is faster
)

// A readSection calls f while the model cannot change. It returns false instead if ctx is done or, for some
// sections, if the space is detached.
type readSection func(ctx context.Context, h Host, f func()) bool

// withSortedIndex brings the order of x up to date, and then calls f in the given kind of section.
// It returns false if section returns false. Other readers may wait for f, so it must not call the
// user's code.
func withSortedIndex[T any, K index.Keyer[T]](ctx context.Context, h Host, x *index.Index[T, K], section readSection, f func()) bool {
	var (
		done    bool
		leads   bool                // this reader holds the lead
		backlog *index.Sorter[T, K] // the sort that it must do after the current pass
	)
	canWait := true
	lead := x.Lead()
	defer func() {
		if leads {
			lead.Release() // if the order is incomplete, one of the waiting readers takes over
		}
	}()

	// Each pass blocks writers only briefly. They may add keys between passes, so f must run in the
	// same pass that finishes the sorting.
	pass := func() {
		if !leads && canWait && x.UnsortedLen() > maxSmallBacklog {
			leads = lead.TryTake()
			if leads && isBestSortedAnew(x) {
				backlog = x.NewSorter()
			}
			return
		}
		done = x.Sort(sortBatch)
		if done {
			f()
		}
	}

	for !done {
		// Wait before the pass, so that the leading reader need not compete for the order.
		if !leads && canWait && lead.IsTaken() {
			canWait = awaitLead(ctx, h, lead)
		}

		if !withOrder(ctx, h, x, section, pass) {
			return false
		}

		if backlog != nil {
			backlog.Sort()
			// Commit even if ctx is done. The index tracks changes until then, and other readers
			// need the result.
			retry(context.Background(), h, whileLocked, backlog.Commit)
			backlog = nil
		}
	}
	return true
}

// awaitLead waits until lead is released or ctx is done. It returns false if h cannot wait, for
// example because its node is closed. The caller must then help to sort.
//
// A model never blocks by itself, so awaitLead waits in a watch that reports nothing.
func awaitLead(ctx context.Context, h Host, lead *index.Lead) bool {
	ctx, wake := context.WithCancel(ctx)
	defer wake()
	lead.WhenFree(wake)

	h.Watch(ctx, idleWatcher{})(func() bool { return false })
	return ctx.Err() != nil
}

// idleWatcher is a Watcher that ignores all changes.
type idleWatcher struct{}

func (idleWatcher) Start()      {}
func (idleWatcher) Note(Change) {}
func (idleWatcher) Take() bool  { return false }
func (idleWatcher) Len() int    { return 0 }

// withOrder calls f in the given kind of section, at a moment when f may use the order of x.
func withOrder[T any, K index.Keyer[T]](ctx context.Context, h Host, x *index.Index[T, K], section readSection, f func()) bool {
	return retry(ctx, h, section, func() bool { return x.TryWithOrder(f) })
}

// quickAttempts is the number of times that retry tries before it blocks. Together they take about as long as sorting a few keys.
const quickAttempts = 128

// retry calls try in the given kind of section until it succeeds. It returns false if section returns false.
func retry(ctx context.Context, h Host, section readSection, try func() bool) bool {
	done := false
	attempt := func() { done = try() }
	for failures := 0; !done; failures++ {
		if failures > 0 && failures%quickAttempts == 0 {
			whileFrozen(ctx, h, func() {}) // on a node, this waits for the current readers
		}
		if !section(ctx, h, attempt) {
			return false
		}
	}
	return true
}

// isBestSortedAnew reports whether sorting all of x is faster than adding its unsorted keys to the
// order. It must run in withOrder.
func isBestSortedAnew[T any, K index.Keyer[T]](x *index.Index[T, K]) bool {
	return x.UnsortedLen() > maxSmallBacklog+x.SortedLen()
}

// whileLocked calls f with the read lock held. It returns false if ctx is done.
func whileLocked(ctx context.Context, h Host, f func()) bool {
	if ctx.Err() != nil {
		return false
	}
	defer h.RUnlock(h.RLock())
	f()
	return true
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
