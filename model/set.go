package model

import (
	"bytes"
	"context"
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

	host           Host
	codec          Codec[T]
	sets           index.Table[*siblings] // by set name; the siblings are keyed by update key
	malformed      siblings               // updates with malformed keys; retained, but never read
	expiredThrough clock.Timestamp        // updates that expire at or before this time are hidden

	integers bool // elements are integers, which have several encodings
}

// Add adds elems to the named set. Either all are added or none is. Adding an element that is
// already present is still a write, and wins over a concurrent remove. Add blocks and fails as
// [Map.Set] does.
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
	return m.write(ctx, wait, set, elems, func(tx *Tx, s *siblings, key []byte) {
		if present := m.presentKeys(s, key); len(present) > 0 {
			key = present[0]
		}
		tx.Put(Draft{Key: key, Context: s.context(unsafeString(key), stableTime(m.host)), TTL: ttl})
	})
}

// Remove removes elems from the named set, ignoring any that are not in it. It blocks and fails as
// [Map.Set] does.
func (m *Set[T]) Remove(ctx context.Context, set string, elems ...T) error {
	return m.write(ctx, true, set, elems, func(tx *Tx, s *siblings, key []byte) {
		for _, key := range m.presentKeys(s, key) {
			m.putTombstone(tx, s, key)
		}
	})
}

func (m *Set[T]) putTombstone(tx *Tx, s *siblings, key []byte) {
	if s.has(unsafeString(key)) {
		tx.Put(Draft{Key: key, Kind: Tombstone, Context: s.context(unsafeString(key), stableTime(m.host))})
	}
}

// Delete removes every element that this node sees in the named set, writing one tombstone for
// each. Nothing remains of the set once the tombstones are garbage-collected. Delete blocks and
// fails as [Map.Set] does.
func (m *Set[T]) Delete(ctx context.Context, set string) error { return m.Clear(ctx, set) }

// Clear is an alias for [Set.Delete].
func (m *Set[T]) Clear(ctx context.Context, set string) error {
	if m.host == nil {
		return ErrDetached
	}
	return m.host.Write(ctx, true, func(tx *Tx) error {
		s := m.set(set)
		found := s.visibleUpdates()
		sortByKey(found)
		for _, u := range found {
			m.putTombstone(tx, s, bytes.Clone(u.Key))
		}
		return nil
	})
}

// write encodes elems and calls put once for each distinct key, in sorted order.
func (m *Set[T]) write(ctx context.Context, wait bool, set string, elems []T, put func(tx *Tx, s *siblings, key []byte)) error {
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
		s := m.set(set)
		for _, key := range keys {
			put(tx, s, key)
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
	s := m.set(set)
	return s.has(unsafeString(key)) || len(m.presentKeys(s, key)) > 0
}

// presentKeys returns the keys under which the element with the given key is visible in s. Besides
// key itself, an integer may be present in the encodings of programs that use other integer types.
func (m *Set[T]) presentKeys(s *siblings, key []byte) [][]byte {
	var keys [][]byte
	if s.has(unsafeString(key)) {
		keys = append(keys, key)
	}
	if !m.integers {
		return keys
	}
	_, elem, _ := splitKey(key)
	for _, form := range value.IntegerForms(elem) {
		other := slices.Concat(key[:len(key)-len(elem)], form)
		if !bytes.Equal(form, elem) && s.has(unsafeString(other)) {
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
	return m.set(set).live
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
		found := m.set(set).visibleUpdates()
		m.host.RUnlock(reader)
		sortByKey(found)
		shown := map[any]bool{} // integers already yielded
		for _, u := range found {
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
		names := m.sets.SortedKeys("", func(_ string, s *siblings) bool { return s.live > 0 })
		m.host.RUnlock(reader)
		slices.Values(names)(yield)
	}
}

// Type implements [Typed].
func (m *Set[T]) Type() string { return "set" }

// Apply implements [Model].
func (m *Set[T]) Apply(u *Update) Effect {
	s := m.setFor(u)
	if s == nil {
		name, _, _ := splitKey(u.Key)
		s = &siblings{expiredThrough: &m.expiredThrough}
		m.sets.Set(strings.Clone(name), s)
	}
	return s.apply(u)
}

// Discard implements [Model].
func (m *Set[T]) Discard(u *Update) {
	s := m.setFor(u)
	if s == nil {
		return
	}
	s.discard(u)
	if name, _, ok := splitKey(u.Key); ok && s.groups.Len() == 0 {
		m.sets.Delete(name)
	}
}

// Expire implements [Expirer].
func (m *Set[T]) Expire(u *Update) {
	m.expiredThrough = u.Expires
	if s := m.setFor(u); s != nil {
		s.expire(u)
	}
}

// Verify implements [Verifier].
func (m *Set[T]) Verify(u *Update) bool {
	s := m.setFor(u)
	return s != nil && s.verify(u)
}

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

// set returns the named set, or a temporary empty one if it does not exist.
func (m *Set[T]) set(name string) *siblings {
	if s := m.sets.Get(name); s != nil {
		return s
	}
	return new(siblings)
}

// setFor returns the set that u belongs to, or nil if it does not exist yet.
func (m *Set[T]) setFor(u *Update) *siblings {
	name, _, ok := splitKey(u.Key)
	if !ok {
		return &m.malformed
	}
	return m.sets.Get(name)
}

// An update's key is the set's length-prefixed name, followed by the encoded element.

func (m *Set[T]) key(set string, elem T) ([]byte, error) {
	return m.codec.Append(appendString(nil, set), elem)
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
			prefix: cfg.Prefix,
			nameOf: nameInKey,
			key: func(u *Update) (string, bool) {
				name, _, ok := splitKey(u.Key)
				return string(u.Key), ok && strings.HasPrefix(name, cfg.Prefix)
			},
			read: func(key string) (struct{}, bool) {
				name, _, _ := splitKey([]byte(key))
				return struct{}{}, m.set(name).has(key)
			},
			equal:    func(_, _ struct{}) bool { return true },
			initial:  cfg.State,
			yieldEnd: cfg.stateEndFunc(func() bool { return yield(SetChange[T]{StateEnd: true}) }),
		}
		w.snapshot = collectStates(func() []string { return m.sortedKeys(cfg.Prefix) }, w.read)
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

// sortedKeys returns the sorted keys of the visible elements in the sets whose names start with
// prefix.
func (m *Set[T]) sortedKeys(prefix string) []string {
	var keys []string
	for name, s := range m.sets.All() { // order: sorted below
		if !strings.HasPrefix(name, prefix) {
			continue
		}
		for _, u := range s.visibleUpdates() {
			keys = append(keys, string(u.Key))
		}
	}
	slices.Sort(keys)
	return keys
}
