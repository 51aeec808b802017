package model

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"
	"unsafe"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

var (
	_ Handle   = (*Map[int])(nil)
	_ Typed    = (*Map[int])(nil)
	_ Preparer = (*Map[int])(nil)
	_ Finder   = (*Map[int])(nil)
	_ Verifier = (*Map[int])(nil)

	errBound = errors.New("model: handle is already attached; use a new handle for each call to Attach")
)

// Map is a replicated last-writer-wins map from strings to values of type V. Of all writes to a
// key, including deletes, the one with the greatest (timestamp, replica, version) wins. Any string
// is a valid key, including the empty string.
//
//	var colors model.Map[string]
//	err := node.Attach("colors", &colors)
//
// The zero value is ready to attach. Once attached, a Map is safe for concurrent use.
type Map[V any] struct {
	// Codec encodes values. If it is nil, []byte and string values are stored unchanged and other
	// types are stored as msgpack. Set it before attaching the map.
	Codec Codec[V]

	host           Host
	draftHost      DraftHost // host, if it implements DraftHost
	codec          Codec[V]
	aliaser        aliaser[V]                     // codec, if it implements aliaser
	kind           Kind                           // kindOf(codec)
	index          index.Index[Update, updateKey] // the retained update of every key, including tombstones
	live           int                            // number of visible entries in index
	expiredThrough clock.Timestamp                // updates that expire at or before this time are hidden
	lastFind       findResult                     // result of Find, cached until the next Apply
	prefetchSink   uint32                         // never read; keeps the compiler from removing Prepare's load
	superseded     [1]*Update                     // backs the last Effect's Superseded
}

// updateKey implements index.Keyer for updates.
type updateKey struct{}

func (updateKey) Key(u *Update) string { return keyOf(u) }

// Set sets the value of key. The write is visible immediately on this node and eventually on all
// others. Set encodes value before returning and does not retain it.
//
// If local writes are throttled, Set waits. If ctx is done first, the error wraps both
// gossip.ErrThrottled and the context's error. Overwriting a value that has not yet been sent to
// other nodes is not throttled. Set also waits while the node is joining a cluster.
//
// Set can also return [ErrDetached], an encoding error, or an error from the node, such as
// gossip.ErrTooLarge or gossip.ErrClosed. A node that stores its state on disk applies the write
// before it waits for the disk, so the write may have taken effect even if that wait fails. See
// gossip/docs/errors.md.
func (m *Map[V]) Set(ctx context.Context, key string, value V) error {
	return m.set(ctx, true, key, value, 0)
}

// TrySet is like [Map.Set], but returns gossip.ErrThrottled instead of waiting when writes are
// throttled, and gossip.ErrJoining while the node is joining a cluster.
func (m *Map[V]) TrySet(ctx context.Context, key string, value V) error {
	return m.set(ctx, false, key, value, 0)
}

// Update sets key to the result of calling f with its current value. The argument ok reports
// whether the key has a value. The new value does not expire; use [Map.Edit] to keep the expiry
// time or to leave the key unchanged.
//
// No other write, local or remote, is applied between the read and the write. This is atomic on
// this node only: if two nodes update a key concurrently, the later write wins and the other is
// lost.
//
// The whole node is locked while f runs, so f must return quickly and must not call the node or any
// handle attached to it. If the write is throttled, f may run twice, and only its second result is
// used.
//
// Update writes nothing and returns an error if the current value cannot be decoded
// ([ErrUndecodable]) or the new one cannot be encoded. Otherwise it blocks and fails as [Map.Set]
// does.
func (m *Map[V]) Update(ctx context.Context, key string, f func(old V, ok bool) V) error {
	if m.host == nil {
		return ErrDetached
	}
	return m.host.Write(ctx, true, func(tx *Tx) error {
		old, ok, err := m.current(key)
		if err != nil {
			return err
		}
		b, err := m.encode(key, f(old, ok))
		if err != nil {
			return err
		}
		tx.Put(Draft{Key: unsafeBytes(key), Value: b, Kind: m.kind})
		return nil
	})
}

// Get returns the value of key and reports whether it exists. A value that cannot be decoded is
// treated as missing; use [Map.Lookup] to tell the two cases apart.
//
// The caller owns the returned value. In a Map[string] with the default codec, the string shares
// memory with its update and keeps that update alive.
//
// Get almost never takes a lock to find a value that has no expiry time, so it does not wait for
// writes. As a result, it can observe part of an incoming batch of updates. Use [Map.GetAll] to
// read several keys consistently.
func (m *Map[V]) Get(key string) (V, bool) {
	return m.value(m.lookup(key))
}

// Delete removes key. If key has no value on this node, Delete writes nothing and returns nil. It
// blocks and fails as [Map.Set] does.
func (m *Map[V]) Delete(ctx context.Context, key string) error {
	if m.host == nil {
		return ErrDetached
	}
	return m.host.Write(ctx, true, func(tx *Tx) error {
		if m.lookupLocked(key) != nil {
			tx.Put(Draft{Key: unsafeBytes(key), Kind: Tombstone})
		}
		return nil
	})
}

// Len returns the number of keys, including those whose values cannot be decoded.
func (m *Map[V]) Len() int {
	if m.host == nil {
		return 0
	}
	defer m.host.RUnlock(m.host.RLock())
	return m.live
}

// All returns an iterator over the keys and values, sorted by key, skipping values that cannot be
// decoded. It reads a snapshot taken when iteration starts, so the loop body may write to m. The
// snapshot takes O(n log n) time and one pointer per key.
func (m *Map[V]) All() iter.Seq2[string, V] { return m.Prefix("") }

// Prefix is like [Map.All], but yields only the keys that start with prefix. It scans every key in
// the map; see [Map.From] for a cheaper alternative.
func (m *Map[V]) Prefix(prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, u := range m.snapshot(prefix) {
			v, ok := m.value(u)
			if !ok {
				continue
			}
			// Copy the key, because an alias would keep the update's value in memory.
			if !yield(string(u.Key), v) {
				return
			}
		}
	}
}

// Type implements [Typed].
func (m *Map[V]) Type() string { return "map" }

// Apply implements [Model]. It retains the newest update for each key.
func (m *Map[V]) Apply(u *Update) Effect {
	pos, old := m.findCached(keyOf(u))
	if old == nil {
		m.index.Add(u)
		m.adjustLen(u, +1)
		return Effect{}
	}
	switch c := compareUpdates(u, old); {
	case c < 0:
		return Effect{Redundant: true}
	case c == 0:
		return Effect{}
	}
	m.index.Replace(pos, u)
	m.adjustLen(old, -1)
	m.adjustLen(u, +1)
	m.superseded[0] = old
	return Effect{Superseded: m.superseded[:]}
}

// Prepare implements [Preparer].
func (m *Map[V]) Prepare(u *Update) { m.prefetchSink ^= m.index.Prefetch(keyOf(u)) }

// findResult is an update and its position in the index.
type findResult struct {
	pos    uint32
	update *Update // nil if the key was not found
}

// Find implements [Finder]. It caches the result to speed up a subsequent Apply for the same key.
func (m *Map[V]) Find(key []byte) *Update {
	m.lastFind.pos, m.lastFind.update = m.index.Find(unsafeString(key))
	return m.lastFind.update
}

// findCached returns the update for key and its position, or nil if there is none. It uses the
// cached result of Find if that is still valid, and clears the cache.
func (m *Map[V]) findCached(key string) (pos uint32, u *Update) {
	f := m.lastFind
	m.lastFind = findResult{}
	if f.update != nil && keyOf(f.update) == key && m.index.At(f.pos) == f.update {
		return f.pos, f.update
	}
	return m.index.Find(key)
}

// Discard implements [Model].
func (m *Map[V]) Discard(u *Update) {
	if old := m.index.Get(keyOf(u)); old != nil && old.Dot == u.Dot {
		m.index.Delete(keyOf(u))
		m.adjustLen(old, -1)
	}
}

// Verify implements [Verifier].
func (m *Map[V]) Verify(u *Update) bool { return sameUpdate(m.index.Get(keyOf(u)), u) }

// Supersedes implements [Model]. It reports whether a is a later write to the same key as b.
func (m *Map[V]) Supersedes(a, b *Update) bool {
	return compareUpdates(a, b) > 0 && bytes.Equal(a.Key, b.Key)
}

// Bind implements [Handle].
func (m *Map[V]) Bind(h Host) error {
	if m.host != nil {
		return errBound
	}
	codec, err := resolveCodec(m.Codec)
	if err != nil {
		return err
	}
	m.host, m.codec = h, codec
	m.draftHost, _ = h.(DraftHost)
	if s, ok := h.(SeedHost); ok {
		m.index.Seed(s.Seed())
	}
	m.aliaser, _ = m.codec.(aliaser[V])
	m.kind = kindOf(m.codec)
	return nil
}

func (m *Map[V]) set(ctx context.Context, wait bool, key string, value V, ttl time.Duration) error {
	if m.host == nil {
		return ErrDetached
	}
	b, err := m.encode(key, value)
	if err != nil {
		return err
	}
	d := Draft{Key: unsafeBytes(key), Value: b, Kind: m.kind, TTL: ttl}
	if m.draftHost != nil {
		return m.draftHost.WriteDraft(ctx, wait, d)
	}
	return m.host.Write(ctx, wait, putDraft(d))
}

// putDraft returns a write function that puts d.
func putDraft(d Draft) func(*Tx) error {
	return func(tx *Tx) error {
		tx.Put(d)
		return nil
	}
}

// encode returns the encoding of value, which may alias it.
func (m *Map[V]) encode(key string, value V) ([]byte, error) {
	if m.aliaser != nil {
		return m.aliaser.alias(value), nil
	}
	b, err := m.codec.Append(nil, value)
	if err != nil {
		return nil, fmt.Errorf("model: encode value of %q: %w", key, err)
	}
	return b, nil
}

// lookup returns the visible update for key, or nil if there is none.
//
// It takes the lock in two cases. A miss must be confirmed, because a lock-free read can miss an
// entry that is being moved. An update with an expiry time may have arrived already expired, and is
// then hidden only later in the same engine step.
func (m *Map[V]) lookup(key string) *Update {
	if m.host == nil {
		return nil
	}
	if u := m.index.Get(key); u != nil && u.Expires == 0 {
		if !isLive(u) {
			return nil
		}
		return u
	}
	defer m.host.RUnlock(m.host.RLock())
	return m.lookupLocked(key)
}

// lookupLocked is like lookup, but the caller holds the lock.
func (m *Map[V]) lookupLocked(key string) *Update {
	if u := m.index.Get(key); m.isVisible(u) {
		return u
	}
	return nil
}

// value decodes u's value, even if it has expired. It returns false if u is nil, is a tombstone, or
// cannot be decoded.
func (m *Map[V]) value(u *Update) (v V, ok bool) {
	if !isLive(u) {
		return v, false
	}
	if u.Kind == m.kind { // fast path
		if v, err := m.codec.Decode(u.Value); err == nil {
			return v, true
		}
	}
	v, err := m.decode(u)
	return v, err == nil
}

// snapshot returns the visible updates whose keys start with prefix, sorted by key. Updates are
// immutable, so it sorts them after releasing the lock.
func (m *Map[V]) snapshot(prefix string) []*Update {
	if m.host == nil {
		return nil
	}
	reader := m.host.RLock()
	found := m.collect(prefix)
	m.host.RUnlock(reader)
	sortByKey(found)
	return found
}

// collect is like snapshot, but does not lock or sort.
func (m *Map[V]) collect(prefix string) []*Update {
	var found []*Update
	if prefix == "" {
		found = make([]*Update, 0, m.live)
	}
	for u := range m.index.All() { // order: the caller sorts the result
		if m.isVisible(u) && strings.HasPrefix(keyOf(u), prefix) {
			found = append(found, u)
		}
	}
	return found
}

// adjustLen adds sign, which is +1 or -1, to the number of keys if u is visible.
func (m *Map[V]) adjustLen(u *Update, sign int) {
	if m.isVisible(u) {
		m.live += sign
	}
}

// isLive reports whether u is neither nil nor a tombstone.
func isLive(u *Update) bool { return u != nil && !u.IsTombstone() }

// keyOf returns u's key as a string without copying it. That is safe because updates are immutable.
// The string keeps u in memory.
func keyOf(u *Update) string { return unsafe.String(unsafe.SliceData(u.Key), len(u.Key)) }

// compareUpdates orders updates by (timestamp, replica, version). The version matters only for
// joined updates, which share a timestamp.
func compareUpdates(a, b *Update) int {
	if c := cmp.Compare(a.Time, b.Time); c != 0 {
		return c
	}
	return a.Dot.Compare(b.Dot)
}
