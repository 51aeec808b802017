package model

import (
	"context"
	"iter"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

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
		w := &mapWatcher{prefix: cfg.Prefix, reading: cfg.State, nextKey: cfg.Prefix}
		end := cfg.stateEndFunc(func() bool { return yield(MapChange[V]{StateEnd: true}) })
		if end != nil && !awaitSynced(ctx, m.host) {
			return
		}
		for range m.host.Watch(ctx, w) {
			if !m.yieldBatch(ctx, w, yield) || end != nil && (ctx.Err() != nil || !end()) {
				return
			}
			end = nil
		}
	}
}

// yieldBatch yields one batch of changes, and reports whether the watch should continue. The first
// batch may be the initial state, which is read page by page and followed by the changes made to it
// in the meantime.
func (m *Map[V]) yieldBatch(ctx context.Context, w *mapWatcher, yield func(MapChange[V]) bool) bool {
	var next MapChange[V]
	found := false
	for more := true; more; more = w.reading {
		if w.reading && !m.withSortedIndex(ctx, func() { m.readPage(w) }) {
			return false
		}
		for _, changes := range [...][]Change{w.page, w.taken} {
			for i := range changes {
				c, ok := m.decodeChange(changes[i])
				changes[i] = Change{} // release the updates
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

// decodeChange converts c to a MapChange. It returns false if there is nothing to report.
func (m *Map[V]) decodeChange(c Change) (change MapChange[V], ok bool) {
	u := c.latest()
	if u == nil {
		return change, false
	}
	change.Key = string(u.Key) // copy: an alias would keep the update's value in memory
	change.Old, change.Existed = m.value(c.Old)
	change.Value, ok = m.value(c.New)
	change.Deleted = !ok
	if c.New != nil {
		change.Replica, change.Time = c.New.Replica, c.New.Time
	}
	return change, ok || change.Existed
}

var _ PrefixWatcher = (*mapWatcher)(nil)

// mapWatcher buffers the changes that a watch has not yielded yet, at most one per key. If a key
// has no entry, the watch is up to date for that key, so the Old of its next change is the value
// that the watch last reported.
type mapWatcher struct {
	prefix string

	// While the initial state is being read, only changes to keys before nextKey are recorded.
	// Later keys get their current values when their page is read.
	reading bool
	nextKey string
	page    []Change // the last page read; owned by the loop

	// pending is ordered by each key's latest change. Old is the update that the watch last
	// reported, and New is the current one. At least one of them is live. A zero Change is a gap,
	// left by a key that moved to the end or has nothing to report.
	pending []Change
	index   map[string]int // position of each key in pending; see Change.oldest

	taken    []Change // owned by the loop; includes gaps
	takenLen int      // number of changes in page and taken
}

// Prefix implements [PrefixWatcher].
func (w *mapWatcher) Prefix() (string, func(*Update) string) { return w.prefix, keyOf }

// Start implements [Watcher].
func (w *mapWatcher) Start() { w.index = make(map[string]int) }

// Note implements [Watcher].
func (w *mapWatcher) Note(c Change) {
	u := c.latest()
	if u == nil || !strings.HasPrefix(keyOf(u), w.prefix) || w.reading && keyOf(u) >= w.nextKey {
		return
	}
	if i, ok := w.index[keyOf(u)]; ok {
		c.Old = w.pending[i].Old
		// Delete the index entry instead of overwriting it, because its key may alias an update
		// that is no longer needed.
		delete(w.index, keyOf(u))
		w.pending[i] = Change{}
	} else if !isLive(c.Old) {
		c.Old = nil
	}
	if c.Old == nil && !isLive(c.New) {
		return
	}
	w.index[keyOf(c.oldest())] = len(w.pending)
	w.pending = append(w.pending, c)
	if len(w.pending) > 2*len(w.index)+bufferSlack {
		w.compact()
	}
}

// Take implements [Watcher]. Its running time does not grow with the number of changes. While the
// initial state is being read, it leaves all work to the loop.
func (w *mapWatcher) Take() bool {
	if w.reading {
		return true
	}
	spare := w.taken[:0] // the loop has cleared it
	if cap(spare) > 4*bufferSlack {
		spare = nil
	}
	if len(w.index) > 0 {
		w.taken, w.takenLen, w.pending = w.pending, len(w.index), spare
		w.resetIndex(cap(w.taken))
		return true
	}
	w.taken, w.takenLen, w.pending = spare, 0, w.pending[:0]
	if size := cap(w.pending); size > 4*bufferSlack {
		w.pending = nil
		w.resetIndex(size)
	}
	return false
}

// resetIndex empties the index, which held at most size entries. It releases a large one.
func (w *mapWatcher) resetIndex(size int) {
	if size > 4*bufferSlack {
		w.index = make(map[string]int)
	}
	clear(w.index)
}

// Len implements [Watcher].
func (w *mapWatcher) Len() int { return len(w.index) + w.takenLen }

// compact removes the gaps, so that memory use depends on the number of keys, not of changes.
func (w *mapWatcher) compact() {
	n := 0
	for _, c := range w.pending {
		if c.latest() == nil {
			continue
		}
		w.pending[n] = c
		w.index[keyOf(c.oldest())] = n
		n++
	}
	clear(w.pending[n:])
	w.pending = w.pending[:n]
}

// These limits bound how long an ordered read blocks writers.
const (
	maxPageKeys   = 128      // keys per page, including deleted ones
	maxPageBytes  = 64 << 10 // value bytes per page; the last value may exceed it
	sortBatch     = 512
	maxLockedSort = 8 * sortBatch // a larger backlog is sorted without the lock
)

// From returns an iterator over the keys that start with prefix and are greater than or equal to
// key, with their values, sorted by key. It skips values that cannot be decoded. The loop body may
// write to m.
//
// Unlike [Map.Prefix], From does not take a snapshot. It reads one page of current values at a
// time, so its cost depends on how much the loop consumes, not on the size of the map. The first
// call after many keys have been added also sorts those keys.
func (m *Map[V]) From(prefix, key string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		if m.host == nil {
			return
		}
		w := &mapWatcher{prefix: prefix, reading: true, nextKey: max(prefix, key)}
		for w.reading && m.withSortedIndex(context.Background(), func() { m.readPage(w) }) {
			for _, c := range w.page {
				if v, ok := m.value(c.New); ok && !yield(string(c.New.Key), v) {
					return
				}
			}
		}
	}
}

// withSortedIndex brings the index's order up to date, and then calls f as whileFrozen does. It
// returns false if the map is detached or ctx is done.
func (m *Map[V]) withSortedIndex(ctx context.Context, f func()) bool {
	for n := sortBatch; ; n *= 2 { // double the batch, or a fast writer could stay ahead forever
		done, backlog := false, false
		if !whileFrozen(ctx, m.host, func() {
			sorted := m.index.SortedLen()
			backlog = m.index.Len()-sorted > maxLockedSort+sorted && n == sortBatch
			if done = !backlog && m.index.Sort(n); done {
				f()
			}
		}) {
			return false
		}
		switch {
		case done:
			return true
		case backlog:
			m.sortUnlocked(ctx)
		}
	}
}

// sortUnlocked sorts a snapshot of the index without blocking writers. The result is discarded if a
// key is removed in the meantime.
func (m *Map[V]) sortUnlocked(ctx context.Context) {
	var snapshot *index.Snapshot[Update, updateKey]
	if whileFrozen(ctx, m.host, func() { snapshot = m.index.Snapshot() }) {
		snapshot.Sort()
		whileFrozen(ctx, m.host, func() { m.index.UseOrder(snapshot) })
	}
}

// readPage reads the next page of the initial state into w. It must run in withSortedIndex. With
// the last page, w also takes the changes to earlier pages, so that together they add up to the
// current state.
func (m *Map[V]) readPage(w *mapWatcher) {
	w.page = w.page[:0]
	keys, bytes := 0, 0
	for u := range m.index.From(w.nextKey) {
		if !strings.HasPrefix(keyOf(u), w.prefix) {
			break
		}
		if keys == maxPageKeys || bytes >= maxPageBytes {
			w.nextKey, w.takenLen = strings.Clone(keyOf(u)), len(w.page)
			return
		}
		if keys++; m.isVisible(u) {
			w.page = append(w.page, Change{New: u})
			bytes += len(u.Value)
		}
	}
	w.reading, w.nextKey = false, ""
	w.Take()
	w.takenLen += len(w.page)
}

// whileFrozen calls f at a point where the model cannot change and every watch has received all
// changes. It returns false if the space is detached or ctx is done.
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
