package model

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// Edit calls f to read and write several keys atomically. Keys that f does not set or delete are
// not written. If f returns an error, Edit writes nothing and returns that error. As with
// [Map.Update], f runs with the whole node locked, must not call the node or its handles, and may
// run twice.
//
// An edit within the limits below writes all keys that f sets, even those whose values stay the same. The
// exception is an edit that only calls [MapEdit.Set] with unchanged values, which writes nothing. A value
// that was stored with other fields or in another format counts as changed, even if it decodes the same.
// While the node is catching up or repairing, its values may be outdated, so the exception applies only to
// keys that f has read.
//
// The writes become visible together on every node, to [Map.All], [Map.GetAll], and watches (see
// [MapChange].More). Successive calls to [Map.Get] may see the state before the edit and then the
// state after it.
//
// Edits on different nodes are not isolated from each other. If two run concurrently, the later one
// wins for every key that both write, so keys that are always written together stay consistent. If
// a key is overwritten after the edit, other nodes may show its value from before the edit until
// the overwrite arrives. Nodes running release 0.1 may show and forward part of an edit.
//
// An edit can write at most 2,048 keys, and its total size must be within the limit for one update and
// the space's quota. An edit that does not fit leaves out its unchanged values and then, if necessary, its
// deletes of keys that have no value on this node. Concurrent writes to the omitted keys then win.
// A node that is catching up or repairing writes those keys separately instead, except for values that f has
// read. If the rest still does not fit, Edit writes nothing and returns gossip.ErrTooLarge or
// gossip.ErrQuota. In other respects it blocks and fails as [Map.Set] does.
func (m *Map[V]) Edit(ctx context.Context, f func(e *MapEdit[V]) error) error {
	return mapEdit(ctx, m, true, f)
}

// TryEdit is like [Map.Edit], but returns gossip.ErrThrottled instead of waiting when writes are
// throttled.
func (m *Map[V]) TryEdit(ctx context.Context, f func(e *MapEdit[V]) error) error {
	return mapEdit(ctx, m, false, f)
}

//go:noinline
func mapEdit[V any](ctx context.Context, m *Map[V], wait bool, f func(e *MapEdit[V]) error) error {
	return m.core.write(ctx, wait, func(tx *Tx) error {
		e := MapEdit[V]{m: m, edit: editState{room: m.core.lastEditSize}}
		if tx.MissingThrough != 0 {
			e.edit.reads = make(map[string]int)
		}
		if err := f(&e); err != nil {
			return err
		}
		return m.core.commit(tx, &e.edit)
	})
}

// commit adds the drafts of an edit to tx.
func (m *mapCore) commit(tx *Tx, e *editState) error {
	if e.err != nil {
		return e.err
	}
	drafts := e.drafts
	edit := committedEdit{m: m, rewritten: e.rewritten, reads: e.reads, missingThrough: tx.MissingThrough}
	*e = editState{} // the caller may have kept e, and must not be able to change the drafts through it
	if len(drafts) > smallEdit {
		m.lastEditSize = min(len(drafts), maxEditSize)
	}
	tx.putGroup(edit.resolve(drafts))
	tx.edit = edit
	return nil
}

// maxEditSize is the largest number of keys that an edit can write.
const maxEditSize = 2048

// keepExpiry is the TTL of a draft in a MapEdit that inherits the expiry time of the key's value.
const keepExpiry time.Duration = -1

// A committedEdit compares the drafts of an edit with the map's current values. The node must be locked.
type committedEdit struct {
	m              *mapCore
	rewritten      map[string]bool // see editState
	reads          map[string]int  // see editState
	missingThrough clock.Timestamp // see Tx
}

// resolve fills in the inherited expiry times of an edit's drafts. It returns the drafts, or nil if they
// only set unchanged values.
func (e committedEdit) resolve(drafts []Draft) []Draft {
	writes := false
	for i := range drafts {
		d := &drafts[i]
		if d.TTL != keepExpiry {
			writes = true
			continue
		}
		old := e.m.lookupLocked(unsafeString(d.Key))
		d.TTL = 0
		if old != nil {
			d.Expires = old.Expires
		}
		writes = writes || !e.isUnchanged(d, old) || e.mayReplaceMissing(d)
	}
	if !writes {
		return nil
	}
	return drafts
}

// isUnchanged reports whether a resolved draft has the value and expiry time of old, which is the visible
// update of its key, or nil.
func (e committedEdit) isUnchanged(d *Draft, old *Update) bool {
	if old == nil || d.Kind == Tombstone || d.TTL != 0 || d.Expires != old.Expires {
		return false
	}
	if e.rewritten[unsafeString(d.Key)] {
		return true
	}
	if bytes.Equal(d.Value, old.Value) {
		return e.m.checkKind(old.Kind) == nil
	}
	return e.m.kind == kindMsgpack && e.m.holds(old, d.Value) && sameData(old.Value, d.Value)
}

// sameData reports whether two msgpack values have the same fields with the same contents. Their bytes may
// still differ, as those of 5 and int64(5) do.
func sameData(a, b []byte) bool {
	codec, err := resolveCodec[any](nil)
	if err != nil {
		return false
	}
	var forms [2][]byte
	for i, encoded := range [][]byte{a, b} {
		v, err := codec.Decode(encoded)
		if err != nil {
			return false
		}
		forms[i], err = codec.Append(nil, v)
		if err != nil {
			return false
		}
	}
	return bytes.Equal(forms[0], forms[1])
}

// shrink removes the drafts that set unchanged values or, if there are none, those that delete absent keys.
// The deletes are removed last, because without them an earlier write that has yet to arrive would bring a key back.
// It returns the rest of the group, and the removed drafts that must still be written.
func (e committedEdit) shrink(drafts []Draft) (group, separate []Draft) {
	for _, isNoOp := range []func(*Draft, *Update) bool{e.isUnchanged, deletesNothing} {
		group = slices.DeleteFunc(drafts, func(d Draft) bool {
			if !isNoOp(&d, e.m.lookupLocked(unsafeString(d.Key))) {
				return false
			}
			if e.mayReplaceMissing(&d) {
				d.Joined = false
				separate = append(separate, d)
			}
			return true
		})
		if len(group) < len(drafts) {
			break
		}
	}
	return group, separate
}

func deletesNothing(d *Draft, old *Update) bool { return d.Kind == Tombstone && old == nil }

// mayReplaceMissing reports whether a draft that changes nothing on this node must be written anyway, because
// the node is behind, and an update that it lacks may have changed the key.
//
// That does not apply to a value that the edit has read and put back. Writing it would undo the missing update,
// although the caller asked for no change.
func (e committedEdit) mayReplaceMissing(d *Draft) bool {
	key := unsafeString(d.Key)
	putsBack := d.Kind != Tombstone && e.reads[key] > 0
	if e.missingThrough == 0 || putsBack {
		return false
	}
	old := tablesOf(e.m).index.Get(key)
	return old == nil || old.Time <= e.missingThrough
}

// MapEdit reads and writes a [Map] within [Map.Edit]. It is valid only until the function passed to
// Edit returns.
type MapEdit[V any] struct {
	m    *Map[V]
	edit editState
}

// editState holds the writes of a MapEdit.
type editState struct {
	drafts []Draft        // at most one per key
	byKey  map[string]int // index of each key in drafts
	room   int            // expected number of keys
	err    error          // first error from Get

	rewritten map[string]bool // the keys that only MapEdit.Rewrite has written
	reads     map[string]int  // how often the stored value of each key was read; nil unless the node is behind
}

// Get returns the value of key, including changes made earlier in this edit, and reports whether it
// exists. If the value cannot be decoded, the whole edit fails with that error. Use
// [MapEdit.Lookup] to handle the error instead.
func (e *MapEdit[V]) Get(key string) (V, bool) {
	found, ok, err := e.Lookup(key)
	if e.edit.err == nil {
		e.edit.err = err
	}
	return found.Value, ok && err == nil
}

// Lookup is like [Map.Lookup], but includes changes made earlier in this edit. For a key that was
// set in this edit, only the entry's Value is filled in.
func (e *MapEdit[V]) Lookup(key string) (found Entry[V], ok bool, err error) {
	i, ok := e.edit.byKey[key]
	if !ok {
		e.edit.countReads(key, +1)
		return mapEntry(e.m, e.m.core.lookupLocked(key))
	}
	if e.edit.drafts[i].Kind == Tombstone {
		return found, false, nil
	}
	found.Value, err = e.m.codec.Decode(e.edit.drafts[i].Value)
	return found, true, err
}

// Set sets the value of key and keeps the key's expiry time, if any. An unchanged value is not always
// written; see [Map.Edit]. Set returns an error if value cannot be encoded.
func (e *MapEdit[V]) Set(key string, value V) error {
	return editSet(e, key, value, keepExpiry)
}

// Rewrite is for package gossip/sealed; applications do not need it. It is like [MapEdit.Set] for a value
// that is equivalent to the current one, and counts as unchanged even if its encoding differs. It does
// nothing if the edit has already written key. The call of Get that compared the values does not count as a read.
func (e *MapEdit[V]) Rewrite(key string, value V) error {
	b, err := mapEncode(e.m, key, value)
	if err == nil {
		e.edit.rewrite(&e.m.core, key, b)
	}
	return err
}

func (e *editState) rewrite(m *mapCore, key string, value []byte) {
	if _, ok := e.byKey[key]; ok {
		return
	}
	e.set(m, key, value, keepExpiry)
	if e.rewritten == nil {
		e.rewritten = make(map[string]bool)
	}
	e.rewritten[key] = true
	e.countReads(key, -1)
}

func (e *editState) countReads(key string, n int) {
	if e.reads != nil {
		e.reads[key] += n
	}
}

// SetTTL sets key to a value that expires ttl after the edit, or never if ttl is 0. It is a write
// even if the value is unchanged, unless the edit is then too large; see [Map.Edit]. It returns an error
// if ttl is negative or value cannot be encoded.
func (e *MapEdit[V]) SetTTL(key string, value V, ttl time.Duration) error {
	if ttl < 0 {
		return negativeTTL(ttl)
	}
	return editSet(e, key, value, ttl)
}

func editSet[V any](e *MapEdit[V], key string, value V, ttl time.Duration) error {
	b, err := mapEncode(e.m, key, value)
	if err == nil {
		e.edit.set(&e.m.core, key, b, ttl)
	}
	return err
}

func (e *editState) set(m *mapCore, key string, value []byte, ttl time.Duration) {
	if m.copies {
		value = bytes.Clone(value) // the caller may change the value before the edit ends
	}
	e.put(m.draft(key, value, ttl))
}

// Delete removes key. As with [Map.Delete], that is a write even if key has no value on this node, unless
// the edit is then too large; see [Map.Edit].
func (e *MapEdit[V]) Delete(key string) { e.edit.put(Draft{Key: unsafeBytes(key), Kind: Tombstone}) }

func (e *editState) put(d Draft) {
	key := unsafeString(d.Key)
	if i, ok := e.byKey[key]; ok {
		if d.TTL == keepExpiry {
			d.TTL = e.drafts[i].TTL
		}
		e.drafts[i] = d
		delete(e.rewritten, key)
		return
	}
	if e.byKey == nil {
		e.byKey = make(map[string]int)
	}
	if len(e.drafts) == smallEdit && e.room > smallEdit {
		e.grow()
	}
	e.byKey[key] = len(e.drafts)
	e.drafts = append(e.drafts, d)
}

// smallEdit is the number of keys up to which an edit is small. An edit that grows beyond it is
// expected to be as large as the last large edit.
const smallEdit = 8

// grow makes room for the expected number of keys at once, which costs far less than growing in steps.
func (e *editState) grow() {
	e.drafts = slices.Grow(e.drafts, e.room-len(e.drafts))
	e.byKey = make(map[string]int, e.room)
	for i := range e.drafts {
		e.byKey[unsafeString(e.drafts[i].Key)] = i
	}
}
