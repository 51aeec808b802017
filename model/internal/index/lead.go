package index

import "sync/atomic"

// A Lead selects the one reader that sorts a backlog of keys, and records the readers that wait for
// it. It is safe for concurrent use, and never blocks. The zero value is free.
type Lead struct {
	// waiters is nil while the lead is free. Otherwise the list ends with an entry for the holder.
	waiters atomic.Pointer[waiter]
}

type waiter struct {
	wake func()
	next *waiter
}

// Lead returns the lead for sorting x.
func (x *Index[T, K]) Lead() *Lead { return &x.lead }

// IsTaken reports whether a reader holds the lead.
func (l *Lead) IsTaken() bool { return l.waiters.Load() != nil }

// TryTake takes the lead if it is free, and reports whether it did.
func (l *Lead) TryTake() bool { return l.waiters.CompareAndSwap(nil, new(waiter)) }

// WhenFree arranges for the next Release to call wake. If the lead is free, it calls wake at once.
func (l *Lead) WhenFree(wake func()) {
	w := &waiter{wake: wake}
	for {
		w.next = l.waiters.Load()
		if w.next == nil {
			wake()
			return
		}

		added := l.waiters.CompareAndSwap(w.next, w)
		if added {
			return
		}
	}
}

// Release frees the lead, and wakes the waiting readers. Only the holder may call it.
func (l *Lead) Release() {
	waiters := l.waiters.Swap(nil)
	for w := waiters; w.next != nil; w = w.next {
		w.wake()
	}
}
