package model

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

var _ MemberWatcher = (*presenceWatcher)(nil)

// Presence holds one value for each node in the cluster. Each node sets only its own value. Its
// latest write wins, and a write by a later incarnation wins over all writes by earlier ones.
//
//	var roles model.Presence[Role]
//	err := node.Attach("roles", &roles)
//
// The everyday methods are:
//
//   - Write: [Presence.Set], [Presence.Delete]
//   - Read: [Presence.Get], [Presence.All], [Presence.Len], [Presence.Watch]
//
// Each node hides the values of nodes that it considers to have failed or left, and shows them
// again if those nodes return. A value belongs to one [Process], and stays hidden when its node restarts.
// The new process withdraws it shortly after it has attached the space and can write again.
//
// When a process is [Removed] or [Replaced], another node deletes its value to free the memory. If the
// process returns after all, it restores its value automatically. For many values per node, use a [PresenceMap].
//
// The zero value is ready to attach. Once attached, a Presence is safe for concurrent use.
type Presence[V any] struct {
	// Codec encodes values. The default is [DefaultCodec]. Set it before attaching the handle.
	Codec Codec[V]

	host       Host
	members    membership
	values     presenceCodec[V]
	nodes      nodeIndex  // the retained update for each node
	ownValue   *Update    // the last value that this process set; nil if none or deleted
	knowsOwn   bool       // ownValue has been assigned
	superseded [1]*Update // backs the last Effect's Superseded

	// present and absent hold the results of valueOf, by whether their process is present.
	// If membership is polled, all of them are in absent.
	present, absent nodeIndex
	undo            undoLog[*Update] // the earlier entries of present
}

// A nodeIndex holds updates by the node that they apply to.
type nodeIndex = index.Index[Update, nodeKey]

// nodeKey implements index.Keyer for the updates of a Presence.
type nodeKey struct{}

func (nodeKey) Key(u *Update) string { return nodeOf(u) }

// setNode makes u, which may be nil, the update of node in x. It returns the previous one.
func setNode(x *nodeIndex, node string, u *Update) *Update {
	pos, old := x.Find(node)
	switch {
	case u == old:
	case u == nil:
		x.Delete(node)
	case old == nil:
		x.Add(u)
	default:
		x.Replace(pos, u)
	}
	return old
}

// Set sets this node's value. It blocks and fails as [Map.Set] does.
func (m *Presence[V]) Set(ctx context.Context, value V) error { return m.set(ctx, true, value) }

// TrySet is like [Presence.Set], but returns gossip.ErrThrottled instead of waiting when writes are
// throttled.
func (m *Presence[V]) TrySet(ctx context.Context, value V) error { return m.set(ctx, false, value) }

func (m *Presence[V]) set(ctx context.Context, wait bool, value V) error {
	if m.host == nil {
		return ErrDetached
	}
	b, err := m.values.codec.Append(nil, value)
	if err != nil {
		return fmt.Errorf("model: encode value: %w", err)
	}
	return m.host.Write(ctx, wait, func(tx *Tx) error {
		own := m.members.begin(tx)
		tx.Put(Draft{Key: valueKey(own), Value: b, Kind: kindOf(m.values.codec)})
		return nil
	})
}

// Delete removes this node's value. It writes nothing if there is none. It blocks and fails as
// [Map.Set] does.
func (m *Presence[V]) Delete(ctx context.Context) error {
	if m.host == nil {
		return ErrDetached
	}
	return m.host.Write(ctx, true, func(tx *Tx) error {
		// If another node has withdrawn the value, Tend would restore it.
		if u := m.nodes.Get(m.members.self.Self().Node); isLive(u) || m.ownValue != nil {
			tx.Put(withdrawal(cmp.Or(u, m.ownValue)))
		}
		return nil
	})
}

// Get returns the value of the named node. The result ok is false if the node is not present, has
// no value, or has a value that cannot be decoded.
func (m *Presence[V]) Get(node string) (value V, ok bool) {
	if m.host == nil {
		return value, false
	}
	reader := m.host.RLock()
	u := m.visible(node)
	m.host.RUnlock(reader)
	return m.values.decode(u)
}

// All returns an iterator over the names and values of the present nodes, sorted by name. It skips
// nodes that have no decodable value. It reads a snapshot taken when iteration starts, so the loop
// body may write to m.
func (m *Presence[V]) All() iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		if m.host == nil {
			return
		}
		reader := m.host.RLock()
		present := m.openSnapshot(context.Background(), m.newSnapshot(), "")
		m.host.RUnlock(reader)
		for name, u := range present {
			if v, ok := m.values.decode(u); ok && !yield(strings.Clone(name), v) {
				return
			}
		}
	}
}

// Len returns the number of present nodes that have a value, including values that cannot be
// decoded.
func (m *Presence[V]) Len() int {
	if m.host == nil {
		return 0
	}
	defer m.host.RUnlock(m.host.RLock())
	if m.members.polled {
		return len(m.poll(""))
	}
	return m.present.Len()
}

// Tend is for the engine; see [Tender].
func (m *Presence[V]) Tend(ctx context.Context) error {
	// Withdraw a value left by an earlier incarnation of this node, and restore this node's value if
	// another node withdrew it or a node with the same name replaced it. On one node of the majority, also
	// withdraw the values of processes that are gone; see membership.mustFree.
	if m.host == nil {
		return ErrDetached
	}
	// Each step examines a page of nodes under the read lock, and again in a write if it finds work.
	for start := math.MaxInt; ; {
		due := false
		reader := m.host.RLock()
		next := m.maintain(start, nil, func(Draft) { due = true })
		m.host.RUnlock(reader)
		if due {
			err := m.host.Write(ctx, true, func(tx *Tx) error {
				m.members.begin(tx)
				next = m.maintain(start, tx, tx.Put)
				return nil
			})
			if err != nil {
				return err
			}
		}
		start = next
		if start == 0 {
			return nil
		}
	}
}

// maintain calls put with the writes that are due for this node and for a page of the absent nodes before
// position start. Under the read lock, tx is nil. It returns the start of the next page, or 0 if there is none.
// The pages go backward, because removing a node from an index moves the last one into its place.
func (m *Presence[V]) maintain(start int, tx *Tx, put func(Draft)) (next int) {
	self := m.members.self.Self()
	switch u := m.nodes.Get(self.Node); {
	case u != nil && rankOf(u).epoch > self.Epoch: // a later incarnation exists, so this one is about to end
	case m.ownValue != nil && !sameUpdate(u, m.ownValue):
		put(Draft{Key: m.ownValue.Key, Value: m.ownValue.Value, Kind: m.ownValue.Kind})
	case m.ownValue != nil || !isLive(u):
	case u.Replica.Epoch < self.Epoch || m.members.isNamesake(PresenceOwner(u)):
		put(withdrawal(u))
	}
	start = min(start, m.absent.Len())
	next = max(start-maxBatch, 0)
	for pos := next; pos < start; pos++ {
		if u := m.absent.At(uint32(pos)); nodeOf(u) != self.Node && m.members.mustFree(tx, PresenceOwner(u), u.Time) {
			put(withdrawal(u))
		}
	}
	return next
}

// classify updates m.present and m.absent after the value or standing of node has changed.
func (m *Presence[V]) classify(node string) {
	var present, absent *Update
	switch u := m.valueOf(node); {
	case u == nil:
	case !m.members.polled && m.isPresent(u):
		present = u
	default:
		absent = u
	}
	setNode(&m.absent, node, absent)
	if old := setNode(&m.present, node, present); old != present && m.undo.isActive() {
		m.undo.record(node, old)
	}
}

// Type is for the engine; see [Typed].
func (m *Presence[V]) Type() string { return "presence" }

// Apply is for the engine; see [Model].
func (m *Presence[V]) Apply(u *Update) Effect {
	name := nodeOf(u)
	old := m.nodes.Get(name)
	if old != nil {
		switch c := compareRanks(u, old); {
		case c < 0:
			if rankOf(old).epoch > u.Replica.Epoch { // Tend writes u again once this node has a later epoch
				m.noteOwn(u)
			}
			return Effect{Redundant: true}
		case c == 0:
			return Effect{}
		}
	}
	setNode(&m.nodes, name, u)
	m.noteOwn(u) // classify depends on it
	m.classify(name)
	if old == nil {
		return Effect{}
	}
	m.superseded[0] = old
	return Effect{Superseded: m.superseded[:]}
}

// noteOwn updates m.ownValue if this process wrote u about itself.
func (m *Presence[V]) noteOwn(u *Update) {
	owner := PresenceOwner(u)
	if m.host == nil || u.Replica.Node != owner.Node || m.members.isTrial(u) {
		return
	}
	// The replica does not identify the process. A process reissues the unsent writes that it finds in its
	// store, and may have set its value through an earlier handle, in an earlier epoch.
	written := u.Replica == m.members.self.Self() && !m.members.isNamesake(owner)
	reattached := !m.knowsOwn && m.members.isLocal(owner)
	if !written && !reattached {
		return
	}
	m.knowsOwn = true
	m.ownValue = u
	if u.IsTombstone() {
		m.ownValue = nil
	}
}

// Discard is for the engine; see [Model].
func (m *Presence[V]) Discard(u *Update) {
	if old := m.nodes.Get(nodeOf(u)); old != nil && old.Dot == u.Dot {
		m.nodes.Delete(nodeOf(u))
		m.classify(nodeOf(u))
	}
}

// Verify is for the engine; see [Verifier].
func (m *Presence[V]) Verify(u *Update) bool {
	name := nodeOf(u)
	classified := !isLive(u) || m.present.Get(name) != nil || m.absent.Get(name) != nil
	return classified && sameUpdate(m.nodes.Get(name), u)
}

// Supersedes is for the engine; see [Model].
func (m *Presence[V]) Supersedes(a, b *Update) bool {
	return nodeOf(a) == nodeOf(b) && compareRanks(a, b) > 0
}

// Bind is for the engine; see [Handle].
func (m *Presence[V]) Bind(h Host) error {
	if m.host != nil {
		return errBound
	}
	codec, err := resolveCodec(m.Codec)
	if err != nil {
		return err
	}
	if err := m.members.bind(h, m.classify); err != nil {
		return err
	}
	m.host = h
	m.values = presenceCodec[V]{h, codec}
	for _, x := range []*nodeIndex{&m.nodes, &m.present, &m.absent} {
		x.Seed(seedOf(h))
	}
	return nil
}

// valueOf returns the update with the value of node, or nil if it has none. The local process keeps seeing a
// value that Tend is about to restore.
func (m *Presence[V]) valueOf(node string) *Update {
	u := m.nodes.Get(node)
	if isLive(u) {
		return u
	}
	own := m.ownValue
	if own == nil || nodeOf(own) != node {
		return nil
	}
	hasSuccessor := u != nil && rankOf(u).epoch > own.Replica.Epoch
	if hasSuccessor || !m.members.isLocal(PresenceOwner(own)) {
		return nil
	}
	return own
}

// visible returns the update of node if it is present and has a value, and nil otherwise.
func (m *Presence[V]) visible(node string) *Update {
	if u := m.present.Get(node); u != nil {
		return u // asking the host about a process allocates
	}
	u := m.absent.Get(node)
	if u == nil || !m.isPresent(u) {
		return nil
	}
	return u
}

// isPresent reports whether the process that set the value u is present.
func (m *Presence[V]) isPresent(u *Update) bool {
	return m.members.standing(PresenceOwner(u), u.Time).IsPresent()
}

// presenceSnapshot is a snapshot of the nodes that are present and have a value.
type presenceSnapshot = snapshot[Update, nodeKey, *Update]

// newSnapshot returns a snapshot that is not open yet.
func (m *Presence[V]) newSnapshot() *presenceSnapshot {
	return &presenceSnapshot{
		host: m.host, index: &m.present, undo: &m.undo, keyOf: nodeOf,
		stateOf: func(u *Update) *Update { return u },
		exists:  func(u *Update, _ clock.Timestamp) bool { return u != nil },
	}
}

// openSnapshot opens s, and returns an iterator over the nodes whose names start with prefix, in
// order. It takes constant time unless m.members.polled is set. The caller must hold the lock, and release it
// before using the iterator, which closes s.
func (m *Presence[V]) openSnapshot(ctx context.Context, s *presenceSnapshot, prefix string) iter.Seq2[string, *Update] {
	var polled []*Update
	if m.members.polled {
		polled = m.poll(prefix)
	} else {
		s.open()
	}
	return func(yield func(string, *Update) bool) {
		found := polled
		if m.members.polled {
			slices.SortFunc(found, func(a, b *Update) int { return strings.Compare(nodeOf(a), nodeOf(b)) })
		} else {
			found = s.readAndClose(ctx, prefix)
		}
		for _, u := range found {
			if !yield(nodeOf(u), u) {
				return
			}
		}
	}
}

// poll asks the host about every node whose name starts with prefix, and returns the values of those
// that are present, in no particular order. m.members.polled must be set, and the caller must hold the lock.
func (m *Presence[V]) poll(prefix string) (found []*Update) {
	for u := range m.absent.All() { // order: the callers sort or count the result
		if strings.HasPrefix(nodeOf(u), prefix) && m.isPresent(u) {
			found = append(found, u)
		}
	}
	return found
}

// presenceCodec decodes the values and changes of a Presence or a PresenceMap.
type presenceCodec[V any] struct {
	host  Host
	codec Codec[V]
}

// decode decodes u's value. It returns false if u is nil or cannot be decoded.
func (p *presenceCodec[V]) decode(u *Update) (v V, ok bool) {
	if u == nil {
		return v, false
	}
	v, err := decodeValue(p.codec, kindOf(p.codec), u)
	if err != nil {
		reportUndecodable(p.host, u, err)
		return v, false
	}
	return v, true
}

// An update that sets a value applies to the node that wrote it. Its key is the ID of the process,
// or empty if that is unknown. Releases up to 0.5 ignore the key, and their Set writes none. A withdrawal is a
// tombstone that any node may write. Its key is the node's name, and its value is the rank of the
// last update that it withdraws.

// valueKey returns the key of the values that p sets. An invented ID is followed by a zero byte. Release 0.6 then
// ignores it, instead of waiting for membership to list it.
func valueKey(p Process) []byte {
	switch {
	case !p.hasID():
		return nil
	case p.hasInventedID():
		return append(p.ID[:], 0)
	}
	return p.ID[:]
}

func withdrawal(u *Update) Draft {
	r := rankOf(u)
	value := binary.AppendUvarint(binary.AppendUvarint(nil, r.epoch), uint64(r.version))
	return Draft{Key: []byte(nodeOf(u)), Kind: Tombstone, Value: value}
}

// PresenceOwner returns the process that an update of a [Presence] applies to, for tools that inspect updates.
// The ID is zero if the update does not include one. The node's name may keep u in memory.
func PresenceOwner(u *Update) Process {
	p := Process{Node: nodeOf(u)}
	hasID := len(u.Key) == processIDLen || len(u.Key) == processIDLen+1 // see valueKey
	if hasID && !u.IsTombstone() {
		copy(p.ID[:], u.Key)
	}
	return p
}

// nodeOf returns the node that u applies to. The result may alias u.
func nodeOf(u *Update) string {
	if u.IsTombstone() {
		return keyOf(u)
	}
	return u.Replica.Node
}

// rank orders the updates that apply to one node.
type rank struct {
	epoch   uint64
	version clock.Version
}

func rankOf(u *Update) rank {
	if !u.IsTombstone() {
		return rank{u.Replica.Epoch, u.Version}
	}
	r := reader{u.Value}
	return rank{r.readUvarint(), clock.Version(r.readUvarint())}
}

// compareRanks orders two updates that apply to the same node. A withdrawal comes just after the
// value that it withdraws.
func compareRanks(a, b *Update) int {
	r, s := rankOf(a), rankOf(b)
	if c := cmp.Or(cmp.Compare(r.epoch, s.epoch), cmp.Compare(r.version, s.version)); c != 0 {
		return c
	}
	if a.IsTombstone() != b.IsTombstone() {
		if a.IsTombstone() {
			return 1
		}
		return -1
	}
	return compareUpdates(a, b)
}

// List implements [Lister]. It yields each node's name and value.
func (m *Presence[V]) List() iter.Seq2[string, any] { return anyOf(m.All()) }

// PresenceChange reports that a node in a [Presence] appeared, disappeared, or changed its value.
type PresenceChange[V any] struct {
	Node    string // name of the node
	Value   V      // new value; zero if Gone
	Gone    bool   // whether the node is no longer present or no longer has a value
	Old     V      // previous value known to this watch; zero unless Existed
	Existed bool   // whether there was a previous value
	// Replica is the replica that set Value. It is zero if Gone is true.
	Replica clock.Replica
	// Time is the timestamp of the write that set Value. It is zero if Gone is true.
	Time clock.Timestamp
	// More reports that another change in the same batch follows. See [MapChange].
	More bool
	// StateEnd marks the end of the initial state and is not a change. See [WatchConfig].
	StateEnd bool
}

// Watch returns an iterator that yields a change whenever a node appears, disappears, or sets its
// value. Whether a node is present depends on the local node's view of membership. Watch behaves
// like [Map.Watch]: a slow loop may skip intermediate states, but always receives the latest. The
// watch keeps one pointer per node in memory.
func (m *Presence[V]) Watch(ctx context.Context, cfg WatchConfig) iter.Seq[PresenceChange[V]] {
	return func(yield func(PresenceChange[V]) bool) {
		start := m.newSnapshot()
		defer start.close()
		w := &presenceWatcher{stateWatcher[*Update]{
			prefix:   cfg.Prefix,
			nameOf:   nodeOf,
			snapshot: func() iter.Seq2[string, *Update] { return m.openSnapshot(ctx, start, cfg.Prefix) },
			key:      func(u *Update) (string, bool) { return strings.Clone(nodeOf(u)), true },
			read: func(node string) (*Update, bool) {
				u := m.visible(node)
				return u, u != nil
			},
			hash:     m.nodes.Hash,
			equal:    func(a, b *Update) bool { return a == b },
			initial:  cfg.State,
			yieldEnd: cfg.stateEndFunc(func() bool { return yield(PresenceChange[V]{StateEnd: true}) }),
		}}
		watchStates(ctx, m.host, w, &w.stateWatcher, m.values.decodeChange, func(c PresenceChange[V], more bool) bool {
			c.More = more
			return yield(c)
		})
	}
}

// decodeChange converts c to a PresenceChange. It returns false if there is nothing to report.
func (p *presenceCodec[V]) decodeChange(c stateChange[*Update]) (change PresenceChange[V], ok bool) {
	change.Node = c.key
	change.Old, change.Existed = p.decode(c.old)
	if change.Value, ok = p.decode(c.current); ok {
		change.Replica, change.Time = c.current.Replica, c.current.Time
	}
	change.Gone = !ok
	return change, ok || change.Existed
}

// presenceWatcher extends stateWatcher to a MemberWatcher.
type presenceWatcher struct {
	stateWatcher[*Update]
}

// NoteMember implements [MemberWatcher].
func (w *presenceWatcher) NoteMember(node string) {
	if strings.HasPrefix(node, w.prefix) {
		w.refresh(node, Change{})
	}
}
