package model

import (
	"errors"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// ErrUndecodable indicates that a value exists but cannot be decoded into the handle's type,
// usually because a program with a different type wrote it. The error that wraps it gives the
// details.
var ErrUndecodable = errors.New("model: the value does not decode")

// Entry is a value in a [Map], with details of the write that set it.
type Entry[V any] struct {
	Value   V               // decoded value
	Replica clock.Replica   // replica that wrote the value
	Time    clock.Timestamp // timestamp of the write
	Expires time.Time       // expiry time; zero if the value does not expire
}

// Lookup returns the entry for key and reports whether it exists. If the value exists but cannot be
// decoded, ok is true and err wraps [ErrUndecodable].
func (m *Map[V]) Lookup(key string) (e Entry[V], ok bool, err error) {
	return m.entry(m.lookup(key))
}

// GetAll returns a consistent snapshot of the given keys: it reflects all of a [Map.Edit] or none
// of it. Keys that are missing or whose values cannot be decoded are omitted. Unlike [Map.Get],
// GetAll always takes the node's read lock.
func (m *Map[V]) GetAll(keys ...string) map[string]V {
	found := make([]*Update, len(keys))
	if m.host != nil {
		reader := m.host.RLock()
		for i, key := range keys {
			found[i] = m.lookupLocked(key)
		}
		m.host.RUnlock(reader)
	}
	all := make(map[string]V, len(keys))
	for i, u := range found {
		if v, ok := m.value(u); ok {
			all[keys[i]] = v
		}
	}
	return all
}

// entry returns the Entry for u, even if it has expired. The result ok is false if u is nil or a
// tombstone.
func (m *Map[V]) entry(u *Update) (e Entry[V], ok bool, err error) {
	if !isLive(u) {
		return e, false, nil
	}
	e = Entry[V]{Replica: u.Replica, Time: u.Time}
	if u.Expires != 0 {
		e.Expires = u.Expires.Reached()
	}
	e.Value, err = m.decode(u)
	return e, true, err
}

// decode returns the value of the live update u, or an error that wraps ErrUndecodable.
func (m *Map[V]) decode(u *Update) (V, error) {
	v, err := decodeValue(m.codec, m.kind, u)
	if err != nil {
		reportUndecodable(m.host, u, err)
		return v, fmt.Errorf("%w: %q: %w", ErrUndecodable, keyOf(u), err)
	}
	return v, nil
}

// current returns the value of key for a write that depends on it. It returns an error if the value
// cannot be decoded, because overwriting it would lose data.
func (m *Map[V]) current(key string) (v V, ok bool, err error) {
	u := m.lookupLocked(key)
	if u == nil {
		return v, false, nil
	}
	v, err = m.decode(u)
	return v, err == nil, err
}
