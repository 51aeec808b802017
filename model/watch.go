package model

import (
	"context"
	"slices"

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

var _ Watcher = (*stateWatcher[int])(nil)

// stateWatcher buffers the changes that a watch has not yielded yet, at most one per key. It serves
// models in which a single update does not determine a key's state, so it reads the state from the
// model after each change. It remembers the states that it has reported, in order to skip writes
// that change nothing.
type stateWatcher[S any] struct {
	keys     func() []string              // returns the sorted keys that have a state; called once, by Start
	key      func(*Update) (string, bool) // returns an update's key, and whether it is watched
	read     func(key string) (S, bool)   // returns a key's state, if any; must not lock or write
	equal    func(a, b S) bool
	initial  bool        // whether to report the initial state
	yieldEnd func() bool // yields the StateEnd marker; nil if unwanted or already sent

	reported index.Table[S] // states that were handed to the loop, or existed at Start
	pending  []stateChange[S]
	index    map[string]int // position of each key in pending
	gaps     int            // number of gaps in pending
	taken    []stateChange[S]
	takenLen int // number of entries in taken, excluding gaps
}

// stateChange is a key's current and previous state.
type stateChange[S any] struct {
	key             string
	current, old    S
	exists, existed bool // if both are false, the entry is a gap
}

// Start implements [Watcher].
func (w *stateWatcher[S]) Start() {
	w.index = make(map[string]int)
	for _, key := range w.keys() {
		if w.initial {
			w.refresh(key)
		} else if s, ok := w.read(key); ok {
			w.reported.Set(key, s)
		}
	}
}

// Note implements [Watcher].
func (w *stateWatcher[S]) Note(c Change) {
	if u := c.latest(); u != nil {
		if key, ok := w.key(u); ok {
			w.refresh(key)
		}
	}
}

// refresh records the current state of key.
func (w *stateWatcher[S]) refresh(key string) {
	c := stateChange[S]{key: key}
	c.current, c.exists = w.read(key)
	c.old, c.existed = w.reported.Lookup(key)
	i, isPending := w.index[key]
	if isPending && c.exists == w.pending[i].exists && (!c.exists || w.equal(c.current, w.pending[i].current)) {
		w.pending[i].current = c.current
		return // an equal change is already pending
	}
	if isPending {
		delete(w.index, key)
		w.pending[i] = stateChange[S]{}
		w.gaps++
	}
	if c.exists != c.existed || c.exists && !w.equal(c.current, c.old) {
		w.index[key] = len(w.pending)
		w.pending = append(w.pending, c)
	}
	if w.gaps > len(w.index)+bufferSlack {
		w.compact()
	}
}

// Take implements [Watcher].
func (w *stateWatcher[S]) Take() bool {
	w.taken, w.takenLen = w.pending, len(w.index)
	w.pending, w.gaps = nil, 0
	for key, i := range w.index { // order: the keys are independent
		if c := &w.taken[i]; c.exists {
			w.reported.Set(key, c.current)
		} else {
			w.reported.Delete(key)
		}
	}
	w.index = make(map[string]int)
	return w.takenLen > 0 || w.yieldEnd != nil
}

// Len implements [Watcher].
func (w *stateWatcher[S]) Len() int { return len(w.index) + w.takenLen }

// compact removes the gaps.
func (w *stateWatcher[S]) compact() {
	w.pending = slices.DeleteFunc(w.pending, func(c stateChange[S]) bool { return !c.exists && !c.existed })
	w.gaps = 0
	for i := range w.pending {
		w.index[w.pending[i].key] = i
	}
}

// watchStates runs a watch loop. It registers watcher, which is w or wraps it, and passes each
// change through convert to yield, along with whether the batch continues. It skips changes for
// which convert returns false. It returns at once if h is nil, because the handle is not attached.
func watchStates[S, C any](ctx context.Context, h Host, watcher Watcher, w *stateWatcher[S], convert func(stateChange[S]) (C, bool), yield func(c C, more bool) bool) {
	if h == nil || w.yieldEnd != nil && !awaitSynced(ctx, h) {
		return
	}
	for range h.Watch(ctx, watcher) {
		changes := w.taken
		var next C
		found := false
		for i := range changes {
			c, ok := changes[i], changes[i].exists || changes[i].existed
			changes[i] = stateChange[S]{} // release the states
			if !ok {
				continue
			}
			converted, ok := convert(c)
			if !ok {
				continue
			}
			if found && (ctx.Err() != nil || !yield(next, true)) {
				return
			}
			next, found = converted, true
		}
		if found && (ctx.Err() != nil || !yield(next, false)) {
			return
		}
		if w.yieldEnd != nil && (ctx.Err() != nil || !w.yieldEnd()) {
			return
		}
		w.yieldEnd = nil
	}
}
