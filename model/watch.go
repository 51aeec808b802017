package model

import (
	"context"
	"iter"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

var _ Watcher = (*mapWatcher)(nil)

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

// atEnd returns the function that tells a watch's loop that the state ends; nil if it is not
// to know.
func (c WatchConfig) atEnd(tell func() bool) func() bool {
	if !c.State || !c.StateEnd {
		return nil
	}
	return tell
}

// MapChange describes a local or remote change to one key of a [Map]. The receiver owns its values.
type MapChange[V any] struct {
	Key     string // key that changed
	Value   V      // new value; zero if Deleted
	Deleted bool   // whether the key no longer has a value
	Old     V      // value last reported, or held when the watch began; zero unless Existed
	Existed bool   // whether there was a previous value; false in the initial state
	// Replica is the replica that made the write or delete. It is zero if the value expired or was
	// removed by a repair.
	Replica clock.Replica
	// Time is the timestamp of the write or delete. It is zero whenever Replica is.
	Time clock.Timestamp
	// More reports that another change in the same batch follows immediately. When More is false,
	// the changes received so far add up to a state that the map actually had.
	More bool
	// StateEnd marks the end of the initial state and is not a change. It is sent only if
	// [WatchConfig].StateEnd is set.
	StateEnd bool
}

// Watch returns an iterator over local and remote changes to the map. Each range loop over the
// iterator starts a separate watch. The loop body may block and may write to m:
//
//	for c := range colors.Watch(ctx, model.WatchConfig{State: true}) {
//		if c.Deleted {
//			delete(mine, c.Key)
//		} else {
//			mine[c.Key] = c.Value
//		}
//	}
//
// Iteration ends when ctx is done, when the node is closed or the space is detached and all changes
// have been yielded, or immediately if the map is not attached. Breaking out of the loop releases
// the watch.
//
// With [WatchConfig].State set, no change is lost or repeated between the initial state and the
// changes that follow. Applying the changes in order reproduces the map at the end of each batch
// (see [MapChange].More). The initial state is read one page at a time, as the loop consumes it.
// Changes to keys that were already yielded follow the last page, in the same batch.
//
// A slow loop never delays writes. It receives only the latest change to each key, at that change's
// position in the sequence. The watch holds at most two entries per changed key: one in the batch
// being yielded and one in the next. Each entry keeps its updates in memory. A key that is set and
// deleted before being reported needs no entry.
//
// Writing the value that a key already has counts as a change. A value that cannot be decoded is
// reported as a delete, or not at all if the key had no decodable value. An expiry is reported when
// it happens, as a delete with zero Replica and Time. So is a repair that removes a write because
// it was deleted on other nodes or corrupted on this one.
func (m *Map[V]) Watch(ctx context.Context, cfg WatchConfig) iter.Seq[MapChange[V]] {
	return func(yield func(MapChange[V]) bool) {
		if m.host == nil {
			return
		}
		w := &mapWatcher{prefix: cfg.Prefix, reading: cfg.State, next: cfg.Prefix}
		end := cfg.atEnd(func() bool { return yield(MapChange[V]{StateEnd: true}) })
		if end != nil && !awaitSynced(ctx, m.host) {
			return
		}
		for range m.host.Watch(ctx, w) {
			if !m.show(ctx, w, yield) || end != nil && (ctx.Err() != nil || !end()) {
				return
			}
			end = nil
		}
	}
}

// show yields the changes of one moment, or the state, which is read piece by piece, and
// what has changed of it meanwhile. It reports whether to go on.
func (m *Map[V]) show(ctx context.Context, w *mapWatcher, yield func(MapChange[V]) bool) bool {
	var next MapChange[V]
	found := false
	for more := true; more; more = w.reading {
		if w.reading && !m.inOrder(ctx, func() { m.read(w) }) {
			return false
		}
		for _, changes := range [...][]Change{w.page, w.taken} {
			for i := range changes {
				c, ok := m.change(changes[i])
				changes[i] = Change{} // its updates may be garbage now
				if !ok {
					continue
				}
				if found {
					next.More = true
					if ctx.Err() != nil || !yield(next) {
						return false
					}
				}
				next, found = c, true
			}
		}
		w.page = w.page[:0]
	}
	w.page = nil
	return !found || ctx.Err() == nil && yield(next)
}

// kept returns the update whose key an index may alias for as long as it has the
// change.
func (c Change) kept() *Update {
	if c.Old != nil {
		return c.Old
	}
	return c.New
}

// change decodes what a change shows; false if that is nothing.
func (m *Map[V]) change(c Change) (shown MapChange[V], ok bool) {
	u := c.update()
	if u == nil {
		return shown, false
	}
	shown.Key = string(u.Key) // a copy: one that aliased the update would pin its value
	shown.Old, shown.Existed = m.value(c.Old)
	shown.Value, ok = m.value(c.New)
	shown.Deleted = !ok
	if c.New != nil {
		shown.Replica, shown.Time = c.New.Replica, c.New.Time
	}
	return shown, ok || shown.Existed
}

// reuse is how many entries the buffers of a watch have room for when they are
// used again; larger ones are left to the garbage collector.
const reuse = 1024

// mapWatcher gathers the changes that a watch has not shown yet, one per key. A
// change that is noted while its key has no entry finds the watch up to date with
// the key: then Old of the change is what the watch has shown.
type mapWatcher struct {
	prefix string

	// While the state is being read: keys before next were, and what changes of them is
	// noted. Of all others only what they have when it is their turn matters.
	reading bool
	next    string
	page    []Change // the piece that was read last; the loop's

	// noted is in the order of each key's latest change. Old is what the watch has
	// shown of the key, New what there is now; at least one of them is live. The zero
	// Change is a gap: the key has a later place, or nothing to show.
	noted []Change
	index map[string]int // the place of each key in noted; see key

	taken []Change // the loop's, gaps included
	held  int      // entries of page and taken
}

// Start implements [Watcher].
func (w *mapWatcher) Start() { w.index = make(map[string]int) }

// Note implements [Watcher].
func (w *mapWatcher) Note(c Change) {
	u := c.update()
	if u == nil || !strings.HasPrefix(keyOf(u), w.prefix) || w.reading && keyOf(u) >= w.next {
		return
	}
	if i, ok := w.index[keyOf(u)]; ok {
		c.Old = w.noted[i].Old
		// Not overwritten, but removed: the entry's key may alias an update that is
		// garbage now.
		delete(w.index, keyOf(u))
		w.noted[i] = Change{}
	} else if !isLive(c.Old) {
		c.Old = nil
	}
	if c.Old == nil && !isLive(c.New) {
		return
	}
	w.index[keyOf(c.kept())] = len(w.noted)
	w.noted = append(w.noted, c)
	if len(w.noted) > 2*len(w.index)+reuse {
		w.compact()
	}
}

// Take implements [Watcher]. How long it takes does not depend on how much there is. While
// the state is being read it leaves everything to the loop.
func (w *mapWatcher) Take() bool {
	if w.reading {
		return true
	}
	spare := w.taken[:0] // the loop has emptied it
	if cap(spare) > 4*reuse {
		spare = nil
	}
	if len(w.index) > 0 {
		w.taken, w.held, w.noted = w.noted, len(w.index), spare
		w.renew(cap(w.taken))
		return true
	}
	w.taken, w.held, w.noted = spare, 0, w.noted[:0]
	if room := cap(w.noted); room > 4*reuse {
		w.noted = nil
		w.renew(room)
	}
	return false
}

// renew empties the index, which was for at most so many changes.
func (w *mapWatcher) renew(room int) {
	if room > 4*reuse {
		w.index = make(map[string]int)
	}
	clear(w.index)
}

// Len implements [Watcher].
func (w *mapWatcher) Len() int { return len(w.index) + w.held }

// compact closes the gaps, so that what is kept depends on the keys, not on how
// often they changed.
func (w *mapWatcher) compact() {
	n := 0
	for _, c := range w.noted {
		if c.update() == nil {
			continue
		}
		w.noted[n] = c
		w.index[keyOf(c.kept())] = n
		n++
	}
	clear(w.noted[n:])
	w.noted = w.noted[:n]
}
