package sealed

import (
	"context"
	"reflect"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Edit calls f to read and write several keys atomically, as [model.Map.Edit] does. If f returns an
// error, Edit writes nothing and returns that error. The rules for f are those of [Map.Update].
func (m *Map[V]) Edit(ctx context.Context, f func(e *Edit[V]) error) error {
	return m.boxes.Edit(ctx, m.editor(f))
}

// TryEdit is like [Map.Edit], but returns an error instead of waiting, as [model.Map.TryEdit] does.
func (m *Map[V]) TryEdit(ctx context.Context, f func(e *Edit[V]) error) error {
	return m.boxes.TryEdit(ctx, m.editor(f))
}

// editor adapts f to the underlying map.
//
// Every value is sealed in an edit, with the node locked. If it were sealed earlier, a throttled write
// could store a value under an old key after Stale had found none, and that key might then be removed.
func (m *Map[V]) editor(f func(*Edit[V]) error) func(*model.MapEdit[[]byte]) error {
	return func(boxes *model.MapEdit[[]byte]) error {
		e := Edit[V]{m: m, boxes: boxes}
		if err := f(&e); err != nil {
			return err
		}
		return e.err
	}
}

// An Edit reads and writes a [Map] within [Map.Edit]. It is valid only until the function passed to
// that method returns.
type Edit[V any] struct {
	m     *Map[V]
	boxes *model.MapEdit[[]byte]
	err   error // first error from Get

	// stored holds the boxes from before the edit, for the keys that it has written. It is a pointer, so that
	// Edit is comparable.
	stored *map[string][]byte
}

// Get returns the value of key, including changes made earlier in this edit, and reports whether it
// exists. If the value cannot be read, the whole edit fails with that error. Use [Edit.Lookup] to handle
// the error instead.
func (e *Edit[V]) Get(key string) (V, bool) {
	found, ok, err := e.Lookup(key)
	if e.err == nil {
		e.err = err
	}
	return found.Value, ok && err == nil
}

// Lookup is like [Map.Lookup], but includes changes made earlier in this edit. For a key that was set
// in this edit, only the entry's Value is filled in.
func (e *Edit[V]) Lookup(key string) (found model.Entry[V], ok bool, err error) {
	return e.m.lookup(e.boxes.Lookup, key)
}

// Set sets the value of key and keeps the key's expiry time, if any. It treats an unchanged value as
// [model.MapEdit.Set] does, even if an old encryption key sealed it.
func (e *Edit[V]) Set(key string, value V) error {
	p, err := e.m.encode(key, value)
	if err != nil {
		return err
	}
	box, written := e.remember(key)
	if written && e.holds(key, p) {
		return nil
	}
	if box == nil {
		return e.put(key, p)
	}
	keys := e.m.keys.current()
	stored, err := keys.open(e.m.space, key, box)
	if err != nil || !e.m.isUnchanged(key, stored, value, p) {
		return e.put(key, p)
	}
	// The stored plain text may have fields that V lacks. Seal it again, because its box may use an encryption
	// key that is about to be removed.
	resealed, err := keys.seal(e.m.space, key, stored)
	if err != nil {
		return err
	}
	if written { // undo the earlier change, which Rewrite would keep
		if err := e.boxes.Set(key, box); err != nil {
			return err
		}
	}
	return e.boxes.Rewrite(key, resealed)
}

// remember returns the box that key had before the edit, or nil, and reports whether the edit has written key.
// Call it before each write that Set may follow.
func (e *Edit[V]) remember(key string) (box []byte, written bool) {
	if e.stored == nil {
		e.stored = &map[string][]byte{}
	}
	stored := *e.stored
	box, written = stored[key]
	if !written {
		box, _ = e.boxes.Get(key)
		stored[key] = box
	}
	return box, written
}

// SetTTL sets key to a value that expires ttl after the edit, or never if ttl is 0. Like [model.MapEdit.SetTTL],
// it is a write even if the value is unchanged. It returns an error if ttl is negative.
func (e *Edit[V]) SetTTL(key string, value V, ttl time.Duration) error {
	p, err := e.m.encode(key, value)
	if err != nil {
		return err
	}
	e.remember(key)
	return e.putTTL(key, p, ttl)
}

// Delete removes key, as [model.MapEdit.Delete] does.
func (e *Edit[V]) Delete(key string) {
	e.remember(key)
	e.boxes.Delete(key)
}

// put seals and writes p, and keeps the key's expiry time.
func (e *Edit[V]) put(key string, p plaintext) error {
	box, err := e.m.keys.current().seal(e.m.space, key, p)
	if err != nil {
		return err
	}
	return e.boxes.Set(key, box)
}

// putTTL is like put, but replaces the expiry time.
func (e *Edit[V]) putTTL(key string, p plaintext, ttl time.Duration) error {
	box, err := e.m.keys.current().seal(e.m.space, key, p)
	if err != nil {
		return err
	}
	return e.boxes.SetTTL(key, box, ttl)
}

// open returns the plain text of key, and reports whether it has one that can be opened.
func (e *Edit[V]) open(key string) (plaintext, bool) {
	box, ok := e.boxes.Get(key)
	if !ok {
		return plaintext{}, false
	}
	p, err := e.m.keys.current().open(e.m.space, key, box)
	return p, err == nil
}

// isUnchanged reports whether stored decodes to value, whose encoding is given.
func (m *Map[V]) isUnchanged(key string, stored plaintext, value V, encoded plaintext) bool {
	if m.readsAs(key, stored, encoded) {
		return true
	}
	// A custom codec may encode equal values differently.
	if m.encoding != encodingCustom {
		return false
	}

	v, err := m.codec.Decode(stored.data)
	if err != nil {
		return false
	}
	if reflect.DeepEqual(v, value) {
		return true
	}

	// As in a model.Map, compare a fresh copy, because value may have filled its caches.
	if !isPermutation(stored.data, encoded.data) {
		return false
	}
	fresh, err := m.codec.Decode(encoded.data)
	return err == nil && reflect.DeepEqual(v, fresh)
}

// isPermutation reports whether a and b have the same bytes, in any order.
func isPermutation(a, b []byte) bool {
	if len(a) != len(b) {
		return false
	}

	var surplus [256]int32
	for i := range a {
		surplus[a[i]]++
		surplus[b[i]]--
	}
	return surplus == [256]int32{}
}

// holds reports whether the value of key can be opened and equals want. Its own bytes may differ, for
// example if it was written before a field was added.
func (e *Edit[V]) holds(key string, want plaintext) bool {
	p, ok := e.open(key)
	return ok && e.m.readsAs(key, p, want)
}

// readsAs reports whether p decodes to a value whose encoding is want.
func (m *Map[V]) readsAs(key string, p, want plaintext) bool {
	if !p.encoding.matches(want.encoding) {
		return false
	}
	if p.equal(want) {
		return true
	}
	v, err := m.codec.Decode(p.data)
	if err == nil {
		p, err = m.encode(key, v)
	}
	return err == nil && p.equal(want)
}

// check calls f with the value of key, unless the value cannot be read.
func (e *Edit[V]) check(key string, f func(old V, ok bool) error) error {
	old, ok, err := e.Lookup(key)
	if err != nil {
		return err
	}
	return f(old.Value, ok)
}
