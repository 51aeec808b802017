package sealed

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Set sets the value of key, even if its current value cannot be read. It returns [ErrNoKey] if the
// keyring is empty. Otherwise it blocks and fails as [model.Map.Set] does.
func (m *Map[V]) Set(ctx context.Context, key string, value V) error {
	return m.set(ctx, m.Edit, key, value, 0)
}

// TrySet is like [Map.Set], but returns an error instead of waiting, as [model.Map.TrySet] does.
func (m *Map[V]) TrySet(ctx context.Context, key string, value V) error {
	return m.set(ctx, m.TryEdit, key, value, 0)
}

// SetTTL is like [Map.Set], but the value expires ttl after the write. It returns an error if ttl is
// not positive. See [model.Map.SetTTL].
func (m *Map[V]) SetTTL(ctx context.Context, key string, value V, ttl time.Duration) error {
	if ttl <= 0 {
		return fmt.Errorf("sealed: invalid TTL %v: must be positive", ttl)
	}
	return m.set(ctx, m.Edit, key, value, ttl)
}

// set encodes value before it locks the node.
func (m *Map[V]) set(ctx context.Context, edit func(context.Context, func(*Edit[V]) error) error, key string, value V, ttl time.Duration) error {
	p, err := m.encode(key, value)
	if err != nil {
		return err
	}
	return edit(ctx, func(e *Edit[V]) error { return e.putTTL(key, p, ttl) })
}

// Delete removes key, as [model.Map.Delete] does. It needs no encryption key.
func (m *Map[V]) Delete(ctx context.Context, key string) error { return m.boxes.Delete(ctx, key) }

// Update sets key to the result of calling f with its current value, as [model.Map.Update] does. The
// new value does not expire. If the current value cannot be read, Update returns the error without
// calling f.
//
// The whole node is locked while f runs, so f must not call the node or its handles. It may run twice.
func (m *Map[V]) Update(ctx context.Context, key string, f func(old V, ok bool) V) error {
	return m.Edit(ctx, func(e *Edit[V]) error {
		old, ok, err := e.Lookup(key)
		if err != nil {
			return err
		}
		return e.SetTTL(key, f(old.Value, ok), 0)
	})
}

// SetIf calls f with the current value of key, and sets key to value if f returns nil, as
// [model.Map.SetIf] does. A ttl of 0 means no expiry. If the current value cannot be read, SetIf returns
// the error without calling f. The rules for f are those of [Map.Update].
func (m *Map[V]) SetIf(ctx context.Context, key string, value V, ttl time.Duration, f func(old V, ok bool) error) error {
	if ttl < 0 {
		return fmt.Errorf("sealed: invalid TTL %v: must not be negative", ttl)
	}
	return m.Edit(ctx, func(e *Edit[V]) error {
		if err := e.check(key, f); err != nil {
			return err
		}
		return e.SetTTL(key, value, ttl)
	})
}

// DeleteIf is like [Map.SetIf], but deletes key if f returns nil.
func (m *Map[V]) DeleteIf(ctx context.Context, key string, f func(old V, ok bool) error) error {
	return m.Edit(ctx, func(e *Edit[V]) error {
		if err := e.check(key, f); err != nil {
			return err
		}
		e.Delete(key)
		return nil
	})
}

// Create is like [Map.Set], but returns [model.ErrExists] if key already has a value, even one that
// cannot be read. The check is atomic on this node only.
func (m *Map[V]) Create(ctx context.Context, key string, value V) error {
	return m.Edit(ctx, func(e *Edit[V]) error {
		if _, ok := e.boxes.Get(key); ok {
			return model.ErrExists
		}
		return e.SetTTL(key, value, 0)
	})
}

// CompareAndSet sets key to value if its current value equals old, and otherwise returns
// [model.ErrChanged]. It compares as [model.Map.CompareAndSet] does, and keeps the expiry time. If the
// current value cannot be read, it returns that error instead. The check is atomic on this node only.
func (m *Map[V]) CompareAndSet(ctx context.Context, key string, old, value V) error {
	want, unencodable := m.encode(key, old)
	return m.Edit(ctx, func(e *Edit[V]) error {
		current, ok, err := e.Lookup(key)
		stored, opened := e.open(key)
		// Compare only the encodings where that is enough: readsAs takes constant time, and
		// DeepEqual does not.
		encodingDecides := unencodable == nil && m.encoding != encodingCustom
		switch {
		case err != nil:
			return err
		case unencodable == nil && opened && m.isUnchanged(key, stored, old, want):
		case !ok || encodingDecides || !reflect.DeepEqual(current.Value, old):
			return cmp.Or(unencodable, model.ErrChanged)
		}
		return e.Set(key, value)
	})
}
