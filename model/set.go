package model

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/value"
)

var (
	_ Handle   = (*Set[int])(nil)
	_ Typed    = (*Set[int])(nil)
	_ Lister   = (*Set[int])(nil)
	_ Verifier = (*Set[int])(nil)
	_ Expirer  = (*Set[int])(nil)
)

// Set is a replicated collection of named sets. A remove cancels only the adds that the removing
// node has seen, so an add wins over a concurrent remove. Any string is a valid name, and an unused
// set is empty.
//
//	var carts model.Set[string]
//	err := node.Attach("carts", &carts)
//
// Two elements are equal if their encodings are equal, or if they are integers with the same value.
// The zero value is ready to attach. Once attached, a Set is safe for concurrent use.
//
// An element costs one update, plus one for each concurrent add. A removed element costs one
// tombstone until it is garbage-collected. Each update also records which writes to its element it
// has seen. That takes up to 12 bytes per replica that wrote the element, and less once those
// writes are known to have reached every member.
type Set[T any] struct {
	// Codec encodes elements, and must encode equal elements identically. If it is nil, []byte and
	// string elements are stored unchanged and other types are stored as msgpack. Set it before
	// attaching the set.
	Codec Codec[T]

	host  Host
	codec Codec[T]
	state siblings        // the elements of all sets; updates with malformed keys are retained, but never read
	sizes index.Tree[int] // the number of elements in each nonempty set

	integers bool // elements are integers, which have several encodings
}

// Add adds elems to the named set. Either all are added or none is. Adding an element that is
// already present is still a write, and wins over a concurrent remove. Add blocks and fails as
// [Map.Set] does.
//
// The node is locked while it applies the elements, so add at most a few hundred in one call.
func (m *Set[T]) Add(ctx context.Context, set string, elems ...T) error {
	return m.add(ctx, true, set, 0, elems)
}

// AddTTL is like [Set.Add], but the elements expire ttl after the write. They expire on all nodes
// at the same time, to the extent that their clocks agree. Adding an element again replaces its
// expiry time: AddTTL sets a new one, and Add makes the element permanent. AddTTL returns an error
// if ttl is not positive.
func (m *Set[T]) AddTTL(ctx context.Context, set string, ttl time.Duration, elems ...T) error {
	if ttl <= 0 {
		return fmt.Errorf("model: invalid TTL %v: must be positive", ttl)
	}
	return m.add(ctx, true, set, ttl, elems)
}

// TryAdd is like [Set.Add], but returns gossip.ErrThrottled instead of waiting when writes are
// throttled.
func (m *Set[T]) TryAdd(ctx context.Context, set string, elems ...T) error {
	return m.add(ctx, false, set, 0, elems)
}

func (m *Set[T]) add(ctx context.Context, wait bool, set string, ttl time.Duration, elems []T) error {
	return m.write(ctx, wait, set, elems, func(tx *Tx, key []byte) {
		if present := m.presentKeys(key); len(present) > 0 {
			key = present[0]
		}
		tx.Put(Draft{Key: key, Context: contextAfter(m.state.groups.Get(unsafeString(key)), stableTime(m.host)), TTL: ttl})
	})
}

// Remove removes elems from the named set, ignoring any that are not in it. It blocks and fails as
// [Map.Set] does.
func (m *Set[T]) Remove(ctx context.Context, set string, elems ...T) error {
	return m.write(ctx, true, set, elems, func(tx *Tx, key []byte) {
		for _, key := range m.presentKeys(key) {
			m.putTombstone(tx, key, m.state.groups.Get(unsafeString(key)))
		}
	})
}

// putTombstone cancels the updates in group, which have the given key.
func (m *Set[T]) putTombstone(tx *Tx, key []byte, group []*Update) {
	tx.Put(Draft{Key: key, Kind: Tombstone, Context: contextAfter(group, stableTime(m.host))})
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
	// Take the snapshot in a write, which waits until a joining node can write.
	var view siblingsView
	err := m.host.Write(ctx, true, func(*Tx) error {
		view = m.state.snapshot()
		return nil
	})
	if err != nil {
		return err
	}
	var batch [][]*Update
	for _, group := range view.visible(setPrefix(set)) {
		if batch = append(batch, group); len(batch) == maxBatch {
			if err := m.cancel(ctx, batch); err != nil {
				return err
			}
			batch = batch[:0]
		}
	}
	if len(batch) == 0 {
		return nil
	}
	return m.cancel(ctx, batch)
}

// cancel writes a tombstone for each of the groups, which come from a snapshot, unless none of its
// adds is visible any longer. The tombstones do not cover updates that arrived after the snapshot.
func (m *Set[T]) cancel(ctx context.Context, groups [][]*Update) error {
	return m.host.Write(ctx, true, func(tx *Tx) error {
		for _, group := range groups {
			current := m.state.groups.Get(keyOf(group[0]))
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

// write encodes elems and calls put once for each distinct key, in sorted order.
func (m *Set[T]) write(ctx context.Context, wait bool, set string, elems []T, put func(tx *Tx, key []byte)) error {
	if m.host == nil {
		return ErrDetached
	}
	keys := make([][]byte, len(elems))
	for i, e := range elems {
		key, err := m.key(set, e)
		if err != nil {
			return fmt.Errorf("model: encode element of %q: %w", set, err)
		}
		keys[i] = key
	}
	slices.SortFunc(keys, bytes.Compare)
	keys = slices.CompactFunc(keys, bytes.Equal)
	return m.host.Write(ctx, wait, func(tx *Tx) error {
		for _, key := range keys {
			put(tx, key)
		}
		return nil
	})
}

// Contains reports whether elem is in the named set.
func (m *Set[T]) Contains(set string, elem T) bool {
	if m.host == nil {
		return false
	}
	key, err := m.key(set, elem)
	if err != nil {
		return false
	}
	defer m.host.RUnlock(m.host.RLock())
	return m.state.has(unsafeString(key)) || m.integers && len(m.presentKeys(key)) > 0
}

// presentKeys returns the keys under which the element with the given key is visible. Besides
// key itself, an integer may be present in the encodings of programs that use other integer types.
func (m *Set[T]) presentKeys(key []byte) [][]byte {
	var keys [][]byte
	if m.state.has(unsafeString(key)) {
		keys = append(keys, key)
	}
	if !m.integers {
		return keys
	}
	_, elem, _ := splitKey(key)
	for _, form := range value.IntegerForms(elem) {
		other := slices.Concat(key[:len(key)-len(elem)], form)
		if !bytes.Equal(form, elem) && m.state.has(unsafeString(other)) {
			keys = append(keys, other)
		}
	}
	return keys
}

// Len returns the number of elements in the named set, including any that cannot be decoded.
func (m *Set[T]) Len(set string) int {
	if m.host == nil {
		return 0
	}
	defer m.host.RUnlock(m.host.RLock())
	return m.sizes.Get(set)
}

// All returns an iterator over the elements of the named set, sorted by their encodings, skipping
// any that cannot be decoded. It reads a snapshot taken when iteration starts, so the loop body may
// write to m.
func (m *Set[T]) All(set string) iter.Seq[T] {
	return func(yield func(T) bool) {
		if m.host == nil {
			return
		}
		reader := m.host.RLock()
		view := m.state.snapshot()
		m.host.RUnlock(reader)
		shown := map[any]bool{} // integers already yielded
		for _, group := range view.visible(setPrefix(set)) {
			u := newestVisible(group, view.expiredThrough)
			elem, err := m.elem(u.Key)
			if err != nil {
				reportUndecodable(m.host, u, err)
				continue
			}
			if m.integers {
				if shown[elem] {
					continue
				}
				shown[elem] = true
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
		reader := m.host.RLock()
		sizes := m.sizes.Snapshot()
		m.host.RUnlock(reader)
		for name := range sizes.From("") {
			if !yield(name) {
				return
			}
		}
	}
}

// Type implements [Typed].
func (m *Set[T]) Type() string { return "set" }

// Apply implements [Model].
func (m *Set[T]) Apply(u *Update) Effect {
	defer m.resize(u, m.state.live)
	return m.state.apply(u)
}

// Discard implements [Model].
func (m *Set[T]) Discard(u *Update) {
	defer m.resize(u, m.state.live)
	m.state.discard(u)
}

// Expire implements [Expirer].
func (m *Set[T]) Expire(u *Update) {
	defer m.resize(u, m.state.live)
	m.state.expire(u)
}

// resize updates the size of u's set after a change to u's element. The argument before is the
// earlier value of m.state.live.
func (m *Set[T]) resize(u *Update, before int) {
	growth := m.state.live - before
	name, ok := setName(u.Key)
	if growth == 0 || !ok {
		return
	}
	size := m.sizes.Edit(name)
	if size == nil {
		m.sizes.Set(strings.Clone(name), growth)
	} else if *size += growth; *size == 0 {
		m.sizes.Delete(name)
	}
}

// Verify implements [Verifier].
func (m *Set[T]) Verify(u *Update) bool { return m.state.verify(u) }

// Supersedes implements [Model]. It reports whether a and b concern the same element of the same
// set and a's writer had seen b.
func (m *Set[T]) Supersedes(a, b *Update) bool { return supersedesSibling(a, b) }

// Bind implements [Handle].
func (m *Set[T]) Bind(h Host) error {
	if m.host != nil {
		return errBound
	}
	codec, err := resolveCodec(m.Codec)
	if err != nil {
		return err
	}
	m.host, m.codec = h, codec
	if c, ok := codec.(value.Codec[T]); ok {
		m.integers = c.IsInteger()
	}
	return nil
}

// An update's key is the set's length-prefixed name, followed by the encoded element.

func (m *Set[T]) key(set string, elem T) ([]byte, error) {
	return m.codec.Append(appendString(nil, set), elem)
}

// setPrefix returns the start of the keys of the named set's elements.
func setPrefix(name string) string { return unsafeString(appendString(nil, name)) }

// setName returns the name of the set that key belongs to, which aliases key. It returns false if
// key is malformed, which includes a length that is not in its shortest form.
func setName(key []byte) (name string, ok bool) {
	name, elem, ok := splitKey(key)
	var length [binary.MaxVarintLen64]byte
	return name, ok && len(key) == binary.PutUvarint(length[:], uint64(len(name)))+len(name)+len(elem)
}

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
		w := &stateWatcher[struct{}]{
			prefix:   cfg.Prefix,
			nameOf:   nameInKey,
			snapshot: func() iter.Seq2[string, struct{}] { return elementKeys(m.state.snapshot(), cfg.Prefix) },
			key: func(u *Update) (string, bool) {
				_, ok := setName(u.Key)
				return string(u.Key), ok
			},
			read:     func(key string) (struct{}, bool) { return struct{}{}, m.state.has(key) },
			equal:    func(_, _ struct{}) bool { return true },
			initial:  cfg.State,
			yieldEnd: cfg.stateEndFunc(func() bool { return yield(SetChange[T]{StateEnd: true}) }),
		}
		watchStates(ctx, m.host, w, w, func(c stateChange[struct{}]) (SetChange[T], bool) {
			name, _, _ := splitKey([]byte(c.key))
			elem, err := m.elem([]byte(c.key))
			return SetChange[T]{Set: name, Elem: elem, Deleted: !c.exists}, err == nil
		}, func(c SetChange[T], more bool) bool {
			c.More = more
			return yield(c)
		})
	}
}

// elementKeys iterates in order over the keys of the visible elements in the sets whose names start
// with prefix. Keys start with the length of the name, so it searches once for each length in use.
func elementKeys(view siblingsView, prefix string) iter.Seq2[string, struct{}] {
	// nextLength returns the encoded length in the first well-formed key from start on.
	nextLength := func(start string) (string, bool) {
		for key := range view.groups.From(start) {
			if name, ok := setName(unsafeBytes(key)); ok {
				return string(binary.AppendUvarint(nil, uint64(len(name)))), true
			}
		}
		return "", false
	}
	return func(yield func(string, struct{}) bool) {
		for length, ok := nextLength(""); ok; {
			for key := range view.visible(length + prefix) {
				if name, ok := setName(unsafeBytes(key)); ok && strings.HasPrefix(name, prefix) && !yield(key, struct{}{}) {
					return
				}
			}
			after := []byte(length)
			after[len(after)-1]++ // cannot overflow: the last byte of a varint is below 128
			length, ok = nextLength(string(after))
		}
	}
}
