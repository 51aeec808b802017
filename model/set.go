package model

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/value"
)

// Set is a replicated collection of named sets. A remove cancels only the adds that the removing
// node has seen, so an add wins over a concurrent remove. Any string is a valid name, and an unused
// set is empty.
//
//	var carts model.Set[string]
//	err := node.Attach("carts", &carts)
//
// The everyday methods are:
//
//   - Write: [Set.Add], [Set.AddTTL], [Set.Remove], [Set.Delete]
//   - Read: [Set.Contains], [Set.All], [Set.Len], [Set.Names], [Set.Watch]
//
// Two elements are equal if they read back as values with equal encodings, even if they are stored
// differently. So 5 and int64(5) are one element of a Set[any], and an element that was written with
// another version of T is the element that it reads as. The zero value is ready to attach. Once
// attached, a Set is safe for concurrent use.
//
// An element costs one update, plus one for each concurrent add. A removed element costs one
// tombstone until it is garbage-collected. Each update also records which writes to its element it
// has seen. That takes up to 12 bytes and a node name for each replica that wrote the element. Past
// writers are dropped once their replacements are known to have reached every member.
type Set[T any] struct {
	// Codec encodes elements, and must encode equal elements identically. The default is [DefaultCodec].
	// Set it before attaching the set. The set also calls it while the node is locked, once for each new
	// element.
	Codec Codec[T]

	host    Host
	codec   Codec[T]
	aliaser aliaser[T] // codec, if it implements aliaser
	kind    Kind       // of the adds that this handle writes
	state   siblings   // the elements of all sets; updates with malformed keys are retained, but never read
	sets    setDirectory
	aliases aliases
}

// Add adds elems to the named set. Either all are added or none is. Adding an element that is
// already present is still a write, and wins over a concurrent remove. Add blocks and fails as
// [Map.Set] does.
//
// The node is locked while it applies the elements, so add at most a few hundred in one call.
func (m *Set[T]) Add(ctx context.Context, set string, elems ...T) error {
	return m.add(ctx, true, set, 0, elems)
}

// AddTTL is like [Set.Add], but the elements expire ttl after the write, as with [Map.SetTTL]. Adding
// an element again replaces its expiry time: AddTTL sets a new one, and Add makes the element
// permanent. AddTTL returns an error if ttl is not positive.
func (m *Set[T]) AddTTL(ctx context.Context, set string, ttl time.Duration, elems ...T) error {
	if err := checkTTL(ttl); err != nil {
		return err
	}
	return m.add(ctx, true, set, ttl, elems)
}

// TryAdd is like [Set.Add], but returns gossip.ErrThrottled instead of waiting when writes are
// throttled.
func (m *Set[T]) TryAdd(ctx context.Context, set string, elems ...T) error {
	return m.add(ctx, false, set, 0, elems)
}

func (m *Set[T]) add(ctx context.Context, wait bool, set string, ttl time.Duration, elems []T) error {
	return m.write(ctx, wait, set, elems, func(tx *Tx, key []byte, present [][]byte) {
		if len(present) == 0 {
			present = [][]byte{key}
		}
		for _, key := range present { // all of them, so that none keeps its earlier expiry time
			tx.Put(Draft{Key: key, Kind: m.kind, Context: contextAfter(m.host, tx, m.state.group(unsafeString(key))), TTL: ttl})
		}
	})
}

// Remove removes elems from the named set, ignoring any that are not in it. It blocks and fails as
// [Map.Set] does.
func (m *Set[T]) Remove(ctx context.Context, set string, elems ...T) error {
	return m.write(ctx, true, set, elems, func(tx *Tx, _ []byte, present [][]byte) {
		for _, key := range present {
			m.putTombstone(tx, key, m.state.group(unsafeString(key)))
		}
	})
}

// putTombstone cancels the updates in group, which have the given key.
func (m *Set[T]) putTombstone(tx *Tx, key []byte, group []*Update) {
	tx.Put(Draft{Key: key, Kind: Tombstone, Context: contextAfter(m.host, tx, group)})
}

// Delete removes every element that this node sees in the named set when Delete starts, writing one
// tombstone for each. An element that any node adds meanwhile, even one that was already present,
// stays. Nothing remains of the set once the tombstones are garbage-collected.
//
// Delete makes one write for every 256 elements, so that it does not hold up the node. Readers may
// therefore see a larger set partly deleted. Each write blocks and fails as [Map.Set] does. If one
// fails, the earlier ones remain in effect; call Delete again to remove the rest.
func (m *Set[T]) Delete(ctx context.Context, set string) error {
	if m.host == nil {
		return ErrDetached
	}
	// Open the snapshot in a write, which waits until a joining node can write.
	s := m.newSnapshot()
	defer s.groups.close()
	err := m.host.Write(ctx, true, func(*Tx) error {
		s.openSet(set)
		return nil
	})
	if err != nil {
		return err
	}
	groups := s.readSet(ctx, set)
	if groups == nil {
		return ctx.Err() // the read may have been cut short
	}
	for batch := range slices.Chunk(groups, maxBatch) {
		if err := m.cancel(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// cancel writes a tombstone for each of the groups, which come from a snapshot, unless none of its
// adds is visible any longer. The tombstones do not cover updates that arrived after the snapshot.
func (m *Set[T]) cancel(ctx context.Context, groups [][]*Update) error {
	return m.host.Write(ctx, true, func(tx *Tx) error {
		for _, group := range groups {
			current := m.state.group(keyOf(group[0]))
			remains := func(u *Update) bool { return isVisible(u, m.state.expiredThrough) && containsDot(current, u.Dot) }
			if slices.ContainsFunc(group, remains) {
				m.putTombstone(tx, bytes.Clone(group[0].Key), group)
			}
		}
		return nil
	})
}

func containsDot(updates []*Update, dot clock.Dot) bool {
	return slices.ContainsFunc(updates, func(u *Update) bool { return u.Dot == dot })
}

// Clear is an alias for [Set.Delete].
func (m *Set[T]) Clear(ctx context.Context, set string) error { return m.Delete(ctx, set) }

// write encodes elems and calls put once for each distinct element, in sorted order. It passes the
// element's key, and the keys under which the element is present.
func (m *Set[T]) write(ctx context.Context, wait bool, set string, elems []T, put func(tx *Tx, key []byte, present [][]byte)) error {
	if m.host == nil {
		return ErrDetached
	}
	type element struct {
		key []byte
		id  string
	}
	all := make([]element, len(elems))
	for i, e := range elems {
		key, err := m.key(set, e)
		if err != nil {
			return fmt.Errorf("model: encode element of %q: %w", set, err)
		}
		all[i] = element{key, m.identityOfArgument(key)}
	}
	slices.SortStableFunc(all, func(a, b element) int { return strings.Compare(a.id, b.id) })
	all = slices.CompactFunc(all, func(a, b element) bool { return a.id == b.id })
	return m.host.Write(ctx, wait, func(tx *Tx) error {
		for _, e := range all {
			put(tx, e.key, m.presentKeys(e.key, e.id))
		}
		return nil
	})
}

// Contains reports whether elem is in the named set.
func (m *Set[T]) Contains(set string, elem T) bool {
	if m.host == nil {
		return false
	}
	if m.aliaser != nil { // the element is its own identity, and its key can be on the stack
		key := append(appendString(make([]byte, 0, 128), set), m.aliaser.alias(elem)...)
		defer m.host.RUnlock(m.host.RLock())
		return m.hasKey(unsafeString(key))
	}
	key, err := m.key(set, elem)
	if err != nil {
		return false
	}
	defer m.host.RUnlock(m.host.RLock())
	if m.hasElement(unsafeString(key)) {
		return true
	}
	if m.aliases.used && m.hasKey(unsafeString(key)) {
		return true
	}
	id := m.identityOfArgument(key)
	return id != unsafeString(key) && m.hasElement(id)
}

// hasKey reports whether key has a visible add that was written with this handle's encoding.
func (m *Set[T]) hasKey(key string) bool {
	return isReadable(m.state.group(key), m.kind, m.state.expiredThrough)
}

// isReadable reports whether group has a visible add that a codec of the given kind can read.
func isReadable(group []*Update, kind Kind, expiredThrough clock.Timestamp) bool {
	for _, u := range group {
		if isVisible(u, expiredThrough) && (u.Kind == kind || u.Kind == 0 || kind == 0) {
			return true
		}
	}
	return false
}

// hasElement reports whether the element with the given identity is present under any key.
func (m *Set[T]) hasElement(id string) bool {
	if !m.aliases.used {
		return m.hasKey(id)
	}
	if keys := m.aliases.keys.Get(id); keys != nil {
		return slices.ContainsFunc(keys, m.hasKey)
	}
	return m.hasKey(id) && m.aliases.identity(id) == id
}

// presentKeys returns the keys under which the element with the given key and identity is present.
func (m *Set[T]) presentKeys(key []byte, id string) [][]byte {
	var present [][]byte
	own := unsafeString(key)
	if m.hasKey(own) {
		present = append(present, key)
	}
	if !m.aliases.used && id == own {
		return present
	}
	// Usually at most two of these identities differ. All three can if reading changes an element
	// each time.
	var others []string
	for _, id := range []string{own, id, m.aliases.identity(own)} {
		others = append(append(others, id), m.aliases.keys.Get(id)...)
	}
	slices.Sort(others)
	for _, other := range slices.Compact(others) {
		if other != own && other != noIdentity && m.hasKey(other) {
			present = append(present, []byte(other))
		}
	}
	return present
}

// Len returns the number of elements in the named set, including any that cannot be decoded.
func (m *Set[T]) Len(set string) int {
	if m.host == nil {
		return 0
	}
	defer m.host.RUnlock(m.host.RLock())
	return m.sets.size(set)
}

// All returns an iterator over the elements of the named set, sorted by stored bytes, skipping
// any that cannot be decoded. It reads a snapshot taken when iteration starts, so the loop body may
// write to m.
func (m *Set[T]) All(set string) iter.Seq[T] {
	return func(yield func(T) bool) {
		if m.host == nil {
			return
		}
		s := m.newSnapshot()
		reader := m.host.RLock()
		s.openSet(set)
		m.host.RUnlock(reader)
		for _, group := range s.readSet(context.Background(), set) {
			_, first, err := s.list(group)
			var elem T
			if first {
				elem, err = m.elem(group[0].Key)
			}
			if err != nil {
				reportUndecodable(m.host, newestVisible(group, s.groups.expiredThrough), err)
			}
			if err != nil || !first {
				continue
			}
			if !yield(elem) {
				return
			}
		}
	}
}

// Names returns an iterator over the names of the nonempty sets, in sorted order.
func (m *Set[T]) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		if m.host == nil {
			return
		}
		for _, set := range m.sets.newSnapshot(m.host).take("") {
			if !yield(set.name) {
				return
			}
		}
	}
}

// Type is for the engine; see [Typed].
func (m *Set[T]) Type() string { return "set" }

// Apply is for the engine; see [Model].
func (m *Set[T]) Apply(u *Update) Effect {
	defer m.resize(u, m.state.live)
	return m.state.apply(u)
}

// Prepare is for the engine; see [Preparer].
func (m *Set[T]) Prepare(u *Update) { m.state.prepare(u) }

// Discard is for the engine; see [Model].
func (m *Set[T]) Discard(u *Update) {
	defer m.resize(u, m.state.live)
	m.state.discard(u)
}

// Expire is for the engine; see [Expirer].
func (m *Set[T]) Expire(u *Update) {
	defer m.resize(u, m.state.live)
	m.state.expire(u)
}

// resize updates the aliases and the entry of u's set after a change to u's key. The argument before
// is the earlier value of m.state.live.
func (m *Set[T]) resize(u *Update, before int) {
	growth := m.state.live - before
	if growth == 0 {
		return
	}
	name, _, ok := splitKey(u.Key)
	if !ok {
		return
	}
	key := keyOf(u)
	if hash := m.state.newest.Hash(key); growth > 0 {
		m.sets.addKey(name, hash, m.aliases.add(key, m.identity(u.Key), m.state.has))
	} else {
		m.sets.removeKey(name, hash, m.aliases.remove(key))
	}
}

// Verify is for the engine; see [Verifier].
func (m *Set[T]) Verify(u *Update) bool { return m.state.verify(u) }

// Supersedes is for the engine; see [Model].
func (m *Set[T]) Supersedes(a, b *Update) bool {
	// Report whether a and b concern the same element of the same set and a's writer had seen b.
	return supersedesSibling(a, b)
}

// Bind is for the engine; see [Handle].
func (m *Set[T]) Bind(h Host) error {
	if m.host != nil {
		return errBound
	}
	codec, err := resolveCodec(m.Codec)
	if err != nil {
		return err
	}
	m.host = h
	m.codec = codec
	m.kind = kindOf(codec)
	m.aliaser, _ = codec.(aliaser[T])
	m.state.newest.Seed(seedOf(h))
	m.sets.index.Seed(seedOf(h))
	return nil
}

// An update's key is the set's length-prefixed name, followed by the encoded element.

func (m *Set[T]) key(set string, elem T) ([]byte, error) {
	const typicalSize = 24 // of an element
	return m.codec.Append(appendString(make([]byte, 0, len(set)+typicalSize), set), elem)
}

// identity returns the identity of the element in key (see aliases). The result may alias key.
func (m *Set[T]) identity(key []byte) string {
	if m.kind == kindPlain || m.codec == nil {
		return unsafeString(key)
	}
	_, stored, _ := splitKey(key)
	builtin, isBuiltin := m.codec.(*value.Codec[T])
	if isBuiltin && builtin.Type.IsIdentity(stored) {
		return unsafeString(key)
	}
	elem, err := m.codec.Decode(stored)
	if err != nil {
		return unsafeString(key)
	}
	id := append(make([]byte, 0, len(key)), key[:len(key)-len(stored)]...)
	if isBuiltin {
		id, err = value.AppendIdentity(builtin, id, elem)
	} else {
		id, err = m.codec.Append(id, elem)
	}
	if err != nil {
		return noIdentity
	}
	return unsafeString(id)
}

// identityOfArgument is like identity for a key that this handle has just encoded. A custom Codec
// and a regular type already encode equal elements identically.
func (m *Set[T]) identityOfArgument(key []byte) string {
	if builtin, ok := m.codec.(*value.Codec[T]); !ok || builtin.Type.IsRegular() {
		return unsafeString(key)
	}
	return cmp.Or(m.identity(key), unsafeString(key))
}

// setPrefix returns the start of the keys of the named set's elements.
func setPrefix(name string) string { return unsafeString(appendString(nil, name)) }

// elem decodes the element in key.
func (m *Set[T]) elem(key []byte) (elem T, err error) {
	_, b, ok := splitKey(key)
	if !ok {
		return elem, value.ErrMalformed
	}
	if elem, err = m.codec.Decode(b); err != nil {
		var zero T
		return zero, err
	}
	return elem, nil
}

// List implements [Lister]. It yields each set's name and its elements as a []T.
func (m *Set[T]) List() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for name := range m.Names() {
			if !yield(name, slices.Collect(m.All(name))) {
				return
			}
		}
	}
}

// SetChange reports that an element was added to or removed from one set in a [Set].
type SetChange[T any] struct {
	Set     string // name of the set
	Elem    T      // element that was added or removed
	Deleted bool   // whether the element was removed or has expired
	// More reports that another change in the same batch follows. See [MapChange].
	More bool
	// StateEnd marks the end of the initial state and is not a change. See [WatchConfig].
	StateEnd bool
}

// Watch returns an iterator over elements that are added or removed, whether locally or remotely.
// It does not report elements that cannot be decoded, or an add of an element that is already
// present.
//
// Watch behaves like [Map.Watch]: a slow loop may miss an element that was added and removed again,
// but always reaches the current state. The watch keeps the encoding of each element in memory.
func (m *Set[T]) Watch(ctx context.Context, cfg WatchConfig) iter.Seq[SetChange[T]] {
	return func(yield func(SetChange[T]) bool) {
		start := &setWatchStart{cfg.Prefix, m.newSnapshot(), m.sets.newSnapshot(m.host)}
		defer start.close()
		w := &stateWatcher[struct{}]{
			prefix: cfg.Prefix,
			nameOf: nameInKey,
			snapshot: func() iter.Seq2[string, struct{}] {
				start.open()
				return start.identities(ctx)
			},
			key: func(u *Update) (string, bool) {
				if _, _, ok := splitKey(u.Key); !ok || !m.aliases.used {
					return string(u.Key), ok
				}
				id := m.identity(u.Key) // m.aliases may have dropped the key by now
				return strings.Clone(id), id != noIdentity
			},
			read: func(id string) (struct{}, bool) { return struct{}{}, m.hasElement(id) },
			implied: func(u *Update) (struct{}, bool) {
				return struct{}{}, !m.aliases.used && isReadable([]*Update{u}, m.kind, m.state.expiredThrough)
			},
			hash:     m.state.newest.Hash,
			equal:    func(_, _ struct{}) bool { return true },
			initial:  cfg.State,
			yieldEnd: cfg.stateEndFunc(func() bool { return yield(SetChange[T]{StateEnd: true}) }),
		}
		watchStates(ctx, m.host, w, w, func(c stateChange[struct{}]) (SetChange[T], bool) {
			name, _, _ := splitKey(unsafeBytes(c.key))
			elem, err := m.elem(unsafeBytes(c.key))
			return SetChange[T]{Set: name, Elem: elem, Deleted: !c.exists}, err == nil
		}, func(c SetChange[T], more bool) bool {
			c.More = more
			return yield(c)
		})
	}
}
