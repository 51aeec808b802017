package model

import (
	"bytes"
	"context"
	"fmt"
	"time"
)

// Edit calls f to read and write several keys atomically. Keys that f does not set or delete are
// not written. If f returns an error, Edit writes nothing and returns that error. As with
// [Map.Update], f runs with the whole node locked, must not call the node or its handles, and may
// run twice.
//
// The writes become visible together on every node, to [Map.All], [Map.GetAll], and watches (see
// [MapChange].More). Successive calls to [Map.Get] may see the state before the edit and then the
// state after it.
//
// Edits on different nodes are not isolated from each other. If two run concurrently, the later one
// wins for every key that both write, so keys that are always written together stay consistent. If
// a key is overwritten after the edit, other nodes may show its value from before the edit until
// the overwrite arrives. Nodes running release a77ffdc may show and forward part of an edit.
//
// An edit can write at most 2,048 keys, and its total size must be within the limit for one update.
// Otherwise Edit writes nothing and returns gossip.ErrTooLarge. In other respects it blocks and
// fails as [Map.Set] does.
func (m *Map[V]) Edit(ctx context.Context, f func(e *MapEdit[V]) error) error {
	return m.edit(ctx, true, f)
}

// TryEdit is like [Map.Edit], but returns gossip.ErrThrottled instead of waiting when writes are
// throttled.
func (m *Map[V]) TryEdit(ctx context.Context, f func(e *MapEdit[V]) error) error {
	return m.edit(ctx, false, f)
}

func (m *Map[V]) edit(ctx context.Context, wait bool, f func(e *MapEdit[V]) error) error {
	if m.host == nil {
		return ErrDetached
	}
	return m.host.Write(ctx, wait, func(tx *Tx) error {
		e := MapEdit[V]{m: m}
		if err := f(&e); err != nil {
			return err
		}
		if e.err != nil {
			return e.err
		}
		for _, d := range e.drafts {
			if old := m.lookupLocked(unsafeString(d.Key)); !isNoOp(&d, old) {
				d.Joined = len(tx.Drafts()) > 0
				tx.Put(d)
			}
		}
		return nil
	})
}

// isNoOp reports whether d sets the value that the key already has. The key's visible update is u,
// which may be nil.
func isNoOp(d *Draft, u *Update) bool {
	return u != nil && d.Kind != Tombstone && d.TTL == 0 && d.Expires == u.Expires && bytes.Equal(d.Value, u.Value)
}

// MapEdit reads and writes a [Map] within [Map.Edit]. It is valid only until the function passed to
// Edit returns.
type MapEdit[V any] struct {
	m      *Map[V]
	drafts []Draft        // at most one per key
	byKey  map[string]int // index of each key in drafts
	err    error          // first error from Get
}

// Get returns the value of key, including changes made earlier in this edit, and reports whether it
// exists. If the value cannot be decoded, the whole edit fails with that error. Use
// [MapEdit.Lookup] to handle the error instead.
func (e *MapEdit[V]) Get(key string) (V, bool) {
	found, ok, err := e.Lookup(key)
	if err != nil && e.err == nil {
		e.err = err
	}
	return found.Value, ok && err == nil
}

// Lookup is like [Map.Lookup], but includes changes made earlier in this edit. For a key that was
// set in this edit, only the entry's Value is filled in.
func (e *MapEdit[V]) Lookup(key string) (found Entry[V], ok bool, err error) {
	i, ok := e.byKey[key]
	if !ok {
		return e.m.entry(e.m.lookupLocked(key))
	}
	if e.drafts[i].Kind == Tombstone {
		return found, false, nil
	}
	found.Value, err = e.m.codec.Decode(e.drafts[i].Value)
	return found, true, err
}

// Set sets the value of key and keeps the key's expiry time, if any. An unchanged value is not
// written again. Set returns an error if value cannot be encoded.
func (e *MapEdit[V]) Set(key string, value V) error {
	old, _ := e.draft(key)
	return e.set(key, value, Draft{TTL: old.TTL, Expires: old.Expires})
}

// SetTTL sets key to a value that expires ttl after the edit, or never if ttl is 0. It returns an
// error if ttl is negative or value cannot be encoded.
func (e *MapEdit[V]) SetTTL(key string, value V, ttl time.Duration) error {
	if ttl < 0 {
		return fmt.Errorf("model: invalid TTL %v: must not be negative", ttl)
	}
	return e.set(key, value, Draft{TTL: ttl})
}

func (e *MapEdit[V]) set(key string, value V, d Draft) error {
	b, err := e.m.encode(key, value)
	if err != nil {
		return err
	}
	d.Key, d.Kind, d.Value = unsafeBytes(key), e.m.kind, bytes.Clone(b) // b may alias the caller's value
	e.put(d)
	return nil
}

// Delete removes key. As with [Map.Delete], that is a write even if key has no value on this node.
func (e *MapEdit[V]) Delete(key string) { e.put(Draft{Key: unsafeBytes(key), Kind: Tombstone}) }

func (e *MapEdit[V]) put(d Draft) {
	key := unsafeString(d.Key)
	if i, ok := e.byKey[key]; ok {
		e.drafts[i] = d
		return
	}
	if e.byKey == nil {
		e.byKey = make(map[string]int)
	}
	e.byKey[key] = len(e.drafts)
	e.drafts = append(e.drafts, d)
}

// draft returns the current state of key as a draft, and reports whether the key has a value.
func (e *MapEdit[V]) draft(key string) (Draft, bool) {
	if i, ok := e.byKey[key]; ok {
		return e.drafts[i], e.drafts[i].Kind != Tombstone
	}
	u := e.m.lookupLocked(key)
	if u == nil {
		return Draft{}, false
	}
	return Draft{Kind: u.Kind, Value: u.Value, Expires: u.Expires}, true
}
