package model

import (
	"context"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// An index is sorted by the readers that need its order, so that writes do not pay for it. They hold only the read
// lock, and take turns only while the index has unsorted keys.

// These limits bound how long sorting blocks writers.
const (
	sortBatch     = 128  // keys that are added to the order at a time
	maxLockedSort = 4096 // a larger backlog is sorted without the lock
)

// A readSection calls f while the model cannot change. It returns false instead if ctx is done or, for some
// sections, if the space is detached.
type readSection func(ctx context.Context, h Host, f func()) bool

// withSortedIndex brings the order of x up to date, and then calls f in the given kind of section. It returns false
// if section returns false.
func withSortedIndex[T any, K index.Keyer[T]](ctx context.Context, h Host, x *index.Index[T, K], section readSection, f func()) bool {
	// Each pass blocks writers only briefly. They may add keys between passes, so f must run in the same
	// pass that finishes the sorting.
	var (
		done    bool
		backlog *index.Sorter[T, K]
	)
	isFirst := true
	pass := func() {
		if isFirst && hasLargeBacklog(x) {
			backlog = x.NewSorter()
			return
		}
		done = x.Sort(sortBatch)
		if done {
			f()
		}
	}
	for ; !done; isFirst = false {
		if !withOrder(ctx, h, x, section, pass) {
			return false
		}
		if backlog != nil {
			backlog.Sort()
			// The index tracks changes until the commit, and the next reader can use the result.
			retry(context.Background(), h, whileLocked, backlog.Commit)
			backlog = nil
		}
	}
	return true
}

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

// hasLargeBacklog reports whether x is best sorted from scratch. It must run in withOrder.
func hasLargeBacklog[T any, K index.Keyer[T]](x *index.Index[T, K]) bool {
	if x.IsSorted() || x.ShownLen() <= maxLockedSort {
		return false
	}
	sorted := x.SortedLen()
	return x.ShownLen()-sorted > maxLockedSort+sorted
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
