package model

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

var (
	_ Handle   = (*Log[int])(nil)
	_ Typed    = (*Log[int])(nil)
	_ Lister   = (*Log[int])(nil)
	_ Verifier = (*Log[int])(nil)
)

// Log is a replicated append-only log. All nodes order its events the same way, by timestamp and
// then by replica. Events are kept until they are truncated.
//
//	var audit model.Log[Event]
//	err := node.Attach("audit", &audit)
//
// An event sorts after every event that its writer had seen. A concurrent event from another node
// may arrive later and sort between events that are already visible. The relative order of two
// events never changes, with one exception: if a node has to take a new replica ID and reissue an
// event, the event may move to a later position.
//
// The zero value is ready to attach. Once attached, a Log is safe for concurrent use.
type Log[T any] struct {
	// Codec encodes events. If it is nil, []byte and string events are stored unchanged and other
	// types are stored as msgpack. Set it before attaching the log.
	Codec Codec[T]

	host       Host
	self       SelfHost
	codec      Codec[T]
	nodes      index.Table[*nodeLog]
	count      int
	superseded []*Update // backs the last Effect's Superseded
}

// Event is an entry in a [Log].
type Event[T any] struct {
	Value   T               // value that was appended
	Replica clock.Replica   // replica that appended the event
	Version clock.Version   // version of the write within Replica
	Time    clock.Timestamp // timestamp of the write
}

// Append appends events to the log in the order given. Either all are appended or none is. Append
// blocks and fails as [Map.Set] does.
func (m *Log[T]) Append(ctx context.Context, events ...T) error { return m.append(ctx, true, events) }

// TryAppend is like [Log.Append], but returns gossip.ErrThrottled instead of waiting when writes
// are throttled.
func (m *Log[T]) TryAppend(ctx context.Context, events ...T) error {
	return m.append(ctx, false, events)
}

func (m *Log[T]) append(ctx context.Context, wait bool, events []T) error {
	if m.host == nil {
		return ErrDetached
	}
	values := make([][]byte, len(events))
	for i, e := range events {
		b, err := m.codec.Append(nil, e)
		if err != nil {
			return fmt.Errorf("model: encode event: %w", err)
		}
		values[i] = b
	}
	return m.host.Write(ctx, wait, func(tx *Tx) error {
		self := m.self.Self()
		seq := m.node(self.Node).incarnation(self.Epoch).next()
		for i, b := range values {
			tx.Put(Draft{Key: eventKey(self.Epoch, seq+uint64(i)), Value: b, Kind: kindOf(m.codec)})
		}
		return nil
	})
}

// Truncate deletes this node's events, on all nodes, except those among the newest keep events of
// the whole log. That includes events from this node's earlier incarnations. Each node truncates
// its own events, so the log shrinks to about keep events only if every writer calls Truncate.
//
// The present node whose name sorts first also deletes the old events of [Removed] nodes. Truncate
// writes nothing if there is nothing to delete. It blocks and fails as [Map.Set] does.
func (m *Log[T]) Truncate(ctx context.Context, keep int) error {
	if m.host == nil {
		return ErrDetached
	}
	all := m.snapshot()
	drop := -max(keep, 0)
	for _, events := range all {
		drop += len(events)
	}
	var first *Update // the oldest event to keep
	for u := range mergeEvents(all) {
		if drop <= 0 {
			first = u
			break
		}
		drop--
	}
	return m.truncate(ctx, all, func(u *Update) bool { return first == nil || compareUpdates(u, first) < 0 })
}

// TruncateBefore is like [Log.Truncate], but keeps the events whose timestamps are at or after
// since. Timestamps come from the nodes that appended the events.
func (m *Log[T]) TruncateBefore(ctx context.Context, since time.Time) error {
	if m.host == nil {
		return ErrDetached
	}
	return m.truncate(ctx, m.snapshot(), func(u *Update) bool { return u.Time < clock.TimestampOf(since) })
}

// truncate deletes, for each node, the newest event for which old returns true and all earlier
// ones.
func (m *Log[T]) truncate(ctx context.Context, all [][]logEntry, old func(*Update) bool) error {
	cuts := map[string]cutoff{}
	for _, events := range all {
		for _, e := range events {
			if !old(e.update) {
				break
			}
			if node := e.update.Replica.Node; !cuts[node].covers(e.update) {
				cuts[node] = cutoffAt(e.update)
			}
		}
	}
	nodes := slices.Sorted(maps.Keys(cuts))
	return m.host.Write(ctx, true, func(tx *Tx) error {
		for _, node := range nodes {
			if n := m.nodes.Get(node); n != nil && n.cutoff.compare(cuts[node]) < 0 && m.mayTruncate(node, cuts[node].time) {
				tx.Put(Draft{Key: []byte(node), Kind: Tombstone, Value: cuts[node].append(nil)})
			}
		}
		return nil
	})
}

// mayTruncate reports whether the local node may delete the events that node appended up to the
// time heard.
func (m *Log[T]) mayTruncate(node string, heard clock.Timestamp) bool {
	if node == m.self.Self().Node {
		return true
	}
	h, ok := m.host.(MemberHost)
	return ok && h.Standing(node, heard) == Removed && h.First()
}

// Len returns the number of events, including any that cannot be decoded.
func (m *Log[T]) Len() int {
	if m.host == nil {
		return 0
	}
	defer m.host.RUnlock(m.host.RLock())
	return m.count
}

// All returns an iterator over the events, oldest first, skipping any that cannot be decoded. It
// reads a snapshot taken when iteration starts, so the loop body may write to m. Taking the
// snapshot does not copy the events.
func (m *Log[T]) All() iter.Seq[Event[T]] { return m.Since(clock.Vector{}) }

// Since is like [Log.All], but skips the events that v covers. To resume reading, pass the node's
// Status.Vector from an earlier time, or a vector that holds the highest Version that you have
// processed from each Replica.
func (m *Log[T]) Since(v clock.Vector) iter.Seq[Event[T]] {
	return func(yield func(Event[T]) bool) {
		for u := range mergeEvents(m.snapshot()) {
			if v.Covers(u.Dot) {
				continue
			}
			if e, ok := m.event(u); ok && !yield(e) {
				return
			}
		}
	}
}

// event decodes u, and reports whether it succeeded.
func (m *Log[T]) event(u *Update) (Event[T], bool) {
	v, err := decodeValue(m.codec, kindOf(m.codec), u)
	if err != nil {
		reportUndecodable(m.host, u, err)
		return Event[T]{}, false
	}
	return Event[T]{v, u.Replica, u.Version, u.Time}, true
}

// snapshot is like sortedChunks, but takes the lock.
func (m *Log[T]) snapshot() [][]logEntry {
	if m.host == nil {
		return nil
	}
	defer m.host.RUnlock(m.host.RLock())
	return m.sortedChunks()
}

// Type implements [Typed].
func (m *Log[T]) Type() string { return "log" }

// Apply implements [Model].
func (m *Log[T]) Apply(u *Update) Effect {
	clear(m.superseded)
	m.superseded = m.superseded[:0]
	effect := m.apply(u)
	if cap(m.superseded) > bufferSlack {
		m.superseded = nil // release a large buffer; the effect keeps it alive while needed
	}
	return effect
}

func (m *Log[T]) apply(u *Update) Effect {
	if u.IsTombstone() {
		return m.applyTruncation(u)
	}
	n := m.ensureNode(u.Replica.Node)
	if n.truncation != nil && n.cutoff.covers(u) {
		return Effect{Redundant: true}
	}
	epoch, seq := eventID(u)
	switch old := n.ensureIncarnation(epoch).put(logEntry{seq, u}); {
	case old == nil:
		m.count++
		return Effect{}
	case old.Dot == u.Dot:
		return Effect{}
	case compareUpdates(old, u) > 0:
		return Effect{Redundant: true}
	default:
		m.superseded = append(m.superseded, old)
		return Effect{Superseded: m.superseded}
	}
}

func (m *Log[T]) applyTruncation(u *Update) Effect {
	n := m.ensureNode(keyOf(u))
	if n.truncation != nil {
		switch c := compareTruncations(u, n.truncation); {
		case c < 0:
			return Effect{Redundant: true}
		case c == 0:
			return Effect{}
		}
		m.superseded = append(m.superseded, n.truncation)
	}
	n.truncation, n.cutoff = u, parseCutoff(u)
	begin := len(m.superseded)
	m.superseded = n.truncate(m.superseded)
	m.count -= len(m.superseded) - begin
	return Effect{Superseded: m.superseded}
}

// Discard implements [Model].
func (m *Log[T]) Discard(u *Update) {
	name := u.Replica.Node
	if u.IsTombstone() {
		name = keyOf(u)
	}
	n := m.nodes.Get(name)
	switch {
	case n == nil:
		return
	case !u.IsTombstone():
		if epoch, seq := eventID(u); n.remove(epoch, seq, u.Dot) {
			m.count--
		}
	case n.truncation != nil && n.truncation.Dot == u.Dot:
		n.truncation, n.cutoff = nil, cutoff{}
	}
	if n.truncation == nil && len(n.incarnations) == 0 {
		m.nodes.Delete(name)
	}
}

// Verify implements [Verifier].
func (m *Log[T]) Verify(u *Update) bool {
	if u.IsTombstone() {
		n := m.node(keyOf(u))
		return sameUpdate(n.truncation, u) && n.cutoff == parseCutoff(u)
	}
	epoch, seq := eventID(u)
	return sameUpdate(m.node(u.Replica.Node).incarnation(epoch).get(seq), u)
}

// Supersedes implements [Model]. A truncation supersedes the events that it deletes and shorter
// truncations of the same node's events. A reissued event supersedes the original.
func (m *Log[T]) Supersedes(a, b *Update) bool {
	switch {
	case a.IsTombstone() && b.IsTombstone():
		return string(a.Key) == string(b.Key) && compareTruncations(a, b) > 0
	case a.IsTombstone():
		return string(a.Key) == b.Replica.Node && parseCutoff(a).covers(b)
	case b.IsTombstone():
		return false
	}
	epochA, seqA := eventID(a)
	epochB, seqB := eventID(b)
	return a.Replica.Node == b.Replica.Node && epochA == epochB && seqA == seqB && compareUpdates(a, b) > 0
}

// Bind implements [Handle].
func (m *Log[T]) Bind(h Host) error {
	if m.host != nil {
		return errBound
	}
	self, ok := h.(SelfHost)
	if !ok {
		return errNoSelf
	}
	codec, err := resolveCodec(m.Codec)
	if err != nil {
		return err
	}
	m.host, m.self, m.codec = h, self, codec
	return nil
}

// List implements [Lister]. It yields each [Event] under the name "node/epoch:version".
func (m *Log[T]) List() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for e := range m.All() {
			if !yield(fmt.Sprintf("%v:%d", e.Replica, e.Version), e) {
				return
			}
		}
	}
}

var _ Watcher = (*logWatcher)(nil)

// Watch returns an iterator that yields each event once, skipping those that since covers (see
// [Log.Since]). It first yields the existing events in log order, then local and remote events as
// they arrive. An event from another node may therefore be yielded after one that sorts later.
// Events that cannot be decoded are skipped, and so are events truncated before the watch picks
// them up.
//
// Iteration ends when ctx is done, when the node is closed and all events have been yielded, or
// immediately if the log is not attached. Breaking out of the loop releases the watch. The loop
// body may block and may write to m. For a slow loop, the watch keeps a few words of memory per
// pending event that is still in the log.
func (m *Log[T]) Watch(ctx context.Context, since clock.Vector) iter.Seq[Event[T]] {
	return func(yield func(Event[T]) bool) {
		if m.host == nil {
			return
		}
		w := &logWatcher{lists: m.sortedChunks, count: func() int { return m.count }, supersedes: m.Supersedes, since: since}
		for range m.host.Watch(ctx, w) {
			for i, u := range w.taken {
				w.taken[i] = nil // release the update
				if e, ok := m.event(u); ok && (ctx.Err() != nil || !yield(e)) {
					return
				}
			}
		}
	}
}

// logWatcher buffers the events that a watch has not yielded yet. It removes truncated events in
// batches, so that its work stays linear in the number of events.
type logWatcher struct {
	lists      func() [][]logEntry
	count      func() int // returns the number of events in the log
	supersedes func(a, b *Update) bool
	since      clock.Vector

	pending     []*Update                    // a nil entry is a removed event
	positions   map[clock.Dot]int            // position of each event in pending; built on demand
	truncations map[string]pendingTruncation // by node: the latest truncation not yet applied to pending
	taken       []*Update
}

// pendingTruncation is a truncation, and the number of events that were pending when it arrived.
type pendingTruncation struct {
	update *Update
	before int
}

// Start implements [Watcher].
func (w *logWatcher) Start() {
	w.truncations = make(map[string]pendingTruncation)
	for u := range mergeEvents(w.lists()) {
		if !w.since.Covers(u.Dot) {
			w.pending = append(w.pending, u)
		}
	}
}

// Note implements [Watcher].
func (w *logWatcher) Note(c Change) {
	switch u := c.New; {
	case u == nil: // removed by a repair
		w.replace(c.Old, nil)
	case u.IsTombstone():
		w.truncations[keyOf(u)] = pendingTruncation{u, len(w.pending)}
	case c.Old != nil: // reissued
		w.replace(c.Old, u)
	case !w.since.Covers(u.Dot):
		if w.positions != nil {
			w.positions[u.Dot] = len(w.pending)
		}
		w.pending = append(w.pending, u)
	}
	if len(w.pending) > 2*w.count()+bufferSlack { // at least half are no longer in the log
		w.compact()
	}
}

// replace replaces old, if it is pending, with u, which may be nil.
func (w *logWatcher) replace(old, u *Update) {
	if w.positions == nil {
		w.positions = make(map[clock.Dot]int, len(w.pending))
		for i, u := range w.pending {
			if u != nil {
				w.positions[u.Dot] = i
			}
		}
	}
	i, ok := w.positions[old.Dot]
	if !ok {
		return
	}
	delete(w.positions, old.Dot)
	if w.pending[i] = u; u != nil {
		w.positions[u.Dot] = i
	}
}

// compact drops the removed and truncated events from pending.
func (w *logWatcher) compact() {
	kept := w.pending[:0]
	for i, u := range w.pending {
		if u == nil {
			continue
		}
		if m, ok := w.truncations[u.Replica.Node]; !ok || i >= m.before || !w.supersedes(m.update, u) {
			kept = append(kept, u)
		}
	}
	clear(w.pending[len(kept):])
	w.pending, w.positions = kept, nil
	clear(w.truncations)
}

// Take implements [Watcher].
func (w *logWatcher) Take() bool {
	w.compact()
	w.taken, w.pending = w.pending, nil
	return len(w.taken) > 0
}

// Len implements [Watcher].
func (w *logWatcher) Len() int { return len(w.pending) + len(w.taken) }
