package sealed

import (
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Map is a replicated last-writer-wins map whose values are encrypted. Its methods behave as those of
// [model.Map] do, except that a value that cannot be read is always an error, and is never reported as
// missing. The error wraps [ErrNoKey], [ErrInvalid], or [model.ErrUndecodable].
//
// The everyday methods are:
//
//   - Write: [Map.Set], [Map.SetTTL], [Map.Delete]
//   - Read: [Map.Get], [Map.All], [Map.Prefix], [Map.Keys], [Map.Len], [Map.Watch]
//   - Read and write atomically on this node: [Map.Update], [Map.SetIf], [Map.Edit]
//   - Rotate the encryption key: [Map.Stale], [Map.Reseal]
//
// Errors never quote a value. They omit the text of a codec's error, which [errors.As] still finds.
// If the default codec rejects a value, the error names only the type and the field.
//
// Create a Map with [Attach]. It is safe for concurrent use.
type Map[V any] struct {
	node     parts.Node
	space    string
	keys     *Keyring // may be nil
	codec    model.Codec[V]
	encoding encoding          // of codec
	boxes    model.Map[[]byte] // the sealed values
}

// Attach attaches a sealed map to the named space of a node. For a group, pass its Node field. A nil
// codec selects [model.DefaultCodec]. If keys is nil or empty, reading or setting a value returns
// [ErrNoKey]. Attach fails as [gossip.Node.Attach] does, or if the default codec cannot store a V.
func Attach[V any](node *gossip.Node, space string, keys *Keyring, codec model.Codec[V]) (*Map[V], error) {
	return AttachWith(node, space, keys, codec, gossip.SpaceConfig{})
}

// AttachWith is like [Attach], but applies the limits in cfg to local writes. Each value counts with
// its [Overhead].
func AttachWith[V any](node *gossip.Node, space string, keys *Keyring, codec model.Codec[V], cfg gossip.SpaceConfig) (*Map[V], error) {
	m := &Map[V]{node: parts.Of(node), space: space, keys: keys, codec: codec, encoding: encodingCustom}
	if codec == nil {
		var err error
		if m.codec, err = model.DefaultCodec[V](); err != nil {
			return nil, fmt.Errorf("sealed: attach %q: %w", space, err)
		}
		switch any((*V)(nil)).(type) {
		case *string, *[]byte:
			m.encoding = encodingRaw
		default:
			m.encoding = encodingMsgpack
		}
	}
	m.boxes.Codec = model.SealedCodec{}
	if err := node.AttachWith(space, &m.boxes, cfg); err != nil {
		return nil, err
	}
	return m, nil
}

// Relay attaches a sealed space on a node that has no key. Every such node should call it: a node
// replicates a space that it has not attached, but keeps its overwritten and expired values longer.
func Relay(node *gossip.Node, space string) error {
	_, err := Attach[[]byte](node, space, nil, nil)
	return err
}

// Get returns the value of key and reports whether it exists. If the value cannot be read, Get returns
// the zero value, false, and an error.
func (m *Map[V]) Get(key string) (V, bool, error) {
	e, ok, err := m.Lookup(key)
	return e.Value, ok && err == nil, err
}

// GetWithExpiry is like [Map.Get], but also returns the value's expiry time, or the zero time if the
// value does not expire.
func (m *Map[V]) GetWithExpiry(key string) (value V, expires time.Time, ok bool, err error) {
	e, ok, err := m.Lookup(key)
	return e.Value, e.Expires, ok && err == nil, err
}

// Lookup returns the entry for key and reports whether it exists. If the value exists but cannot be
// read, ok is true, err is not nil, and the entry has all fields but Value.
func (m *Map[V]) Lookup(key string) (e model.Entry[V], ok bool, err error) {
	return m.lookup(m.boxes.Lookup, key)
}

// lookup reads the entry that find returns for key.
func (m *Map[V]) lookup(find func(string) (model.Entry[[]byte], bool, error), key string) (model.Entry[V], bool, error) {
	keys := m.keys.current()
	box, ok, err := find(key)
	e := model.Entry[V]{Replica: box.Replica, Time: box.Time, Expires: box.Expires}
	if ok && err == nil {
		e.Value, err = m.read(keys, key, box.Value)
	}
	return e, ok, err
}

// GetAll returns a consistent snapshot of the given keys, as [model.Map.GetAll] does. It omits missing
// keys. It also omits the values that cannot be read, and returns their errors, joined.
func (m *Map[V]) GetAll(keys ...string) (map[string]V, error) {
	set := m.keys.current()
	boxes := m.boxes.GetAll(keys...)
	all := make(map[string]V, len(boxes))
	var errs []error
	for _, key := range keys {
		box, ok := boxes[key]
		if !ok {
			continue
		}
		if v, err := m.read(set, key, box); err != nil {
			errs = append(errs, err)
		} else {
			all[key] = v
		}
	}
	return all, errors.Join(errs...)
}

// Len returns the number of keys, including those whose values cannot be read.
func (m *Map[V]) Len() int { return m.boxes.Len() }

// An Item is a key of a [Map] and its value.
type Item[V any] struct {
	Key   string
	Value V // zero if the item comes with an error
}

// All returns an iterator over a snapshot of the items, sorted by key. If a value cannot be read, it
// yields the key with an error, and continues. The loop body may write to m.
func (m *Map[V]) All() iter.Seq2[Item[V], error] { return m.Prefix("") }

// Prefix is like [Map.All], but yields only the keys that start with prefix.
func (m *Map[V]) Prefix(prefix string) iter.Seq2[Item[V], error] {
	return m.items(m.boxes.Prefix(prefix))
}

// Keys is like [Map.Prefix], but yields only the keys. It decrypts nothing, so it includes keys
// whose values cannot be read, such as those that a member without the encryption key has forged.
func (m *Map[V]) Keys(prefix string) iter.Seq[string] { return m.boxes.Keys(prefix) }

// From is like [Map.Prefix], but starts at key and takes no snapshot. See [model.Map.From].
func (m *Map[V]) From(prefix, key string) iter.Seq2[Item[V], error] {
	return m.items(m.boxes.From(prefix, key))
}

func (m *Map[V]) items(boxes iter.Seq2[string, []byte]) iter.Seq2[Item[V], error] {
	return func(yield func(Item[V], error) bool) {
		keys := m.keys.current()
		for key, box := range boxes {
			v, err := m.read(keys, key, box)
			if !yield(Item[V]{key, v}, err) {
				return
			}
		}
	}
}

// read opens and decodes a value. The caller loads keys before it fetches box, because a rotation may remove
// the value's key in between. A rotation may also add that key in between, so if keys lacks it, read tries
// the current keys.
func (m *Map[V]) read(keys *keySet, key string, box []byte) (V, error) {
	p, err := keys.open(m.space, key, box)
	if errors.Is(err, ErrNoKey) {
		p, err = m.keys.current().open(m.space, key, box)
	}
	var zero V
	if err != nil {
		return zero, err
	}
	if !p.encoding.matches(m.encoding) {
		return zero, fmt.Errorf("%w: %q in space %q was written as another type", model.ErrUndecodable, key, m.space)
	}
	v, err := m.codec.Decode(p.data)
	if err != nil {
		return zero, fmt.Errorf("%w: %q in space %q: %w", model.ErrUndecodable, key, m.space, hide(err))
	}
	return v, nil
}

func (m *Map[V]) encode(key string, value V) (plaintext, error) {
	data, err := m.codec.Append(nil, value)
	if err == nil {
		return plaintext{m.encoding, data}, nil
	}

	hidden := hide(err)
	if m.encoding == encodingMsgpack {
		hidden = hideDefault(err)
	}
	return plaintext{}, fmt.Errorf("sealed: encode the value of %q in space %q: %w", key, m.space, hidden)
}
