package model

import (
	"context"
	"iter"
	"strings"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// WatchConfig configures a watch. The zero value reports every change made after iteration starts.
type WatchConfig struct {
	// Prefix limits the watch to names that start with it. It applies to the keys of a [Map], the
	// node names of a [Presence], and the names of counters, sets, registers, lists, and texts.
	Prefix string
	// State makes the watch first report the current contents, in sorted order, as if each item had
	// just been written.
	State bool
	// StateEnd makes the watch yield a marker after the initial state, even if that state is empty.
	// The marker is a change with only its StateEnd field set. So that the state before it
	// is complete, the watch yields nothing until the node has caught up with its cluster (see
	// gossip.Node.Synced). This option has no effect unless State is set.
	StateEnd bool
}

// stateEndFunc returns yieldEnd if c asks for a StateEnd marker, and nil otherwise.
func (c WatchConfig) stateEndFunc(yieldEnd func() bool) func() bool {
	if !c.State || !c.StateEnd {
		return nil
	}
	return yieldEnd
}

// bufferSlack is the number of unused entries that a buffer may hold before it is worth compacting
// or releasing.
const bufferSlack = 1024

// stateWatcher buffers the changes that a watch has not yielded yet, at most one per key. It serves
// models in which a single update does not determine a key's state, so it reads the state from the
// model after each change. It remembers the states that it has reported, in order to skip writes
// that change nothing.
//
// Its Watcher methods delay the node, so they take constant time. The watch's loop does all the work
// that grows with the data, in settle.
type stateWatcher[S any] struct {
	prefix string               // only names that start with it are watched
	nameOf func(*Update) string // returns an update's name, which may alias it
	// snapshot is called once, by Start, and should take constant time. Its result iterates in order
	// over the watched keys that had a state at that moment. The loop uses it at most once, with no
	// lock held, and before it yields anything.
	snapshot func() iter.Seq2[string, S]
	key      func(*Update) (string, bool) // returns a copy of an update's key, and whether it is watched
	read     func(key string) (S, bool)   // returns a key's state, if any; must not lock or write
	equal    func(a, b S) bool            // must not read the model
	initial  bool                         // whether to report the initial state
	yieldEnd func() bool                  // yields the StateEnd marker; nil if unwanted

	start    iter.Seq2[string, S]               // result of snapshot; nil once the loop has it
	pending  linkedList[stateChange[S]]         // in the order of each key's latest change
	index    map[string]*linked[stateChange[S]] // the pending changes by key
	taken    *linked[stateChange[S]]            // first change of the last Take; nil once the loop has it
	takenLen int

	// reported holds the states that were handed to the loop, or existed at Start. The loop brings it
	// up to date after each Take, and then sets settled. Note reads it only while settled is set.
	reported index.Table[S]
	settled  atomic.Bool
}

// keyState is a key and its state.
type keyState[S any] struct {
	key   string
	state S
}

// stateChange is a key's current and previous state.
type stateChange[S any] struct {
	key             string
	current, old    S
	exists, existed bool
}

// Prefix implements [PrefixWatcher].
func (w *stateWatcher[S]) Prefix() (string, func(*Update) string) { return w.prefix, w.nameOf }

// Start implements [Watcher].
func (w *stateWatcher[S]) Start() { w.start = w.snapshot() }

// Note implements [Watcher].
func (w *stateWatcher[S]) Note(c Change) {
	if u := c.latest(); u != nil && strings.HasPrefix(w.nameOf(u), w.prefix) {
		if key, ok := w.key(u); ok {
			w.refresh(key)
		}
	}
}

// refresh records the current state of key.
func (w *stateWatcher[S]) refresh(key string) {
	c := stateChange[S]{key: key}
	c.current, c.exists = w.read(key)
	if p := w.index[key]; p != nil {
		if w.same(c.current, c.exists, p.value.current, p.value.exists) {
			p.value.current = c.current
			return // an equal change is already pending
		}
		w.pending.remove(p)
		delete(w.index, key)
	}
	// Dropping a change here keeps the queue of a stalled loop from growing with keys that come and
	// go. The loop settles before it yields, and compares the states again.
	if w.settled.Load() {
		if old, existed := w.reported.Lookup(key); w.same(c.current, c.exists, old, existed) {
			return
		}
	}
	if w.index == nil {
		w.index = make(map[string]*linked[stateChange[S]])
	}
	p := &linked[stateChange[S]]{value: c}
	w.index[key] = p
	w.pending.push(p)
}

// same reports whether two states are equal or both missing.
func (w *stateWatcher[S]) same(a S, aExists bool, b S, bExists bool) bool {
	return aExists == bExists && (!aExists || w.equal(a, b))
}

// Take implements [Watcher]. The first call always returns true, so that the loop reads the snapshot.
func (w *stateWatcher[S]) Take() bool {
	w.taken, w.takenLen = w.pending.take(), len(w.index)
	w.index = nil
	if w.taken == nil && w.start == nil {
		return false
	}
	w.settled.Store(false)
	return true
}

// Len implements [Watcher].
func (w *stateWatcher[S]) Len() int { return len(w.index) + w.takenLen }

// settle records the results of the last Take in w.reported. It returns the changes that differ from
// the states reported before. If this is the first call and w.initial is set, it also returns the
// snapshot, which is not nil even if it is empty. It returns early if ctx ends.
func (w *stateWatcher[S]) settle(ctx context.Context) (initial []keyState[S], changes []stateChange[S]) {
	if start := w.start; start != nil {
		if w.start = nil; w.initial {
			initial = []keyState[S]{}
		}
		for key, s := range start {
			if ctx.Err() != nil {
				return nil, nil
			}
			key = strings.Clone(key) // it may alias an update
			if w.reported.Set(key, s); w.initial {
				initial = append(initial, keyState[S]{key, s})
			}
		}
	}
	changes = make([]stateChange[S], 0, w.takenLen)
	for ; w.taken != nil; w.taken = w.taken.next {
		c := w.taken.value
		if c.old, c.existed = w.reported.Lookup(c.key); w.same(c.current, c.exists, c.old, c.existed) {
			continue
		}
		if changes = append(changes, c); c.exists {
			w.reported.Set(c.key, c.current)
		} else {
			w.reported.Delete(c.key)
		}
	}
	w.settled.Store(true)
	return initial, changes
}

// watchStates runs a watch loop. It registers watcher, which is w or wraps it, and passes each
// change through convert to yield, along with whether the batch continues. It skips changes for
// which convert returns false. It returns at once if h is nil, because the handle is not attached.
func watchStates[S, C any](ctx context.Context, h Host, watcher Watcher, w *stateWatcher[S], convert func(stateChange[S]) (C, bool), yield func(c C, more bool) bool) {
	if h == nil || w.yieldEnd != nil && !awaitSynced(ctx, h) {
		return
	}
	// A change is held back until the next one, or the end of its batch, is known.
	var held C
	holding := false
	flush := func(more bool) bool {
		c, ok := held, holding
		held, holding = *new(C), false
		return ctx.Err() == nil && (!ok || yield(c, more))
	}
	report := func(c stateChange[S]) bool {
		converted, ok := convert(c)
		if !ok {
			return true
		}
		ok = flush(true)
		held, holding = converted, true
		return ok
	}
	for range h.Watch(ctx, watcher) {
		initial, changes := w.settle(ctx)
		if initial != nil {
			for _, s := range initial {
				if !report(stateChange[S]{key: s.key, current: s.state, exists: true}) {
					return
				}
			}
			if !flush(false) || w.yieldEnd != nil && (ctx.Err() != nil || !w.yieldEnd()) {
				return
			}
		}
		for i, c := range changes {
			changes[i] = stateChange[S]{} // release the states
			if !report(c) {
				return
			}
		}
		if !flush(false) {
			return
		}
	}
}
