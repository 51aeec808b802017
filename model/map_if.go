package model

import (
	"context"
	"fmt"
	"time"
)

// SetIf calls f with the current value of key, and sets key to value if f returns nil. If f returns
// an error, SetIf writes nothing and returns that error unchanged. If the current value cannot be
// decoded, SetIf returns an error wrapping [ErrUndecodable] without calling f.
//
// If ttl is positive, the value expires as with [Map.SetTTL]. If ttl is 0, it never expires. A
// negative ttl is an error.
//
// The check is atomic on this node only: concurrent calls on two nodes can both succeed, and the
// later write wins. As with [Map.Update], f runs with the whole node locked, must not call the node
// or its handles, and may run twice.
func (m *Map[V]) SetIf(ctx context.Context, key string, value V, ttl time.Duration, f func(old V, ok bool) error) error {
	if ttl < 0 {
		return fmt.Errorf("model: invalid TTL %v: must not be negative", ttl)
	}
	if m.host == nil {
		return ErrDetached
	}
	b, err := m.encode(key, value)
	if err != nil {
		return err
	}
	return m.host.Write(ctx, true, func(tx *Tx) error {
		old, ok, err := m.current(key)
		if err == nil {
			err = f(old, ok)
		}
		if err != nil {
			return err
		}
		tx.Put(Draft{Key: unsafeBytes(key), Value: b, Kind: m.kind, TTL: ttl})
		return nil
	})
}

// DeleteIf is like [Map.SetIf], but deletes key if f returns nil. It writes nothing if key has no
// value.
func (m *Map[V]) DeleteIf(ctx context.Context, key string, f func(old V, ok bool) error) error {
	if m.host == nil {
		return ErrDetached
	}
	return m.host.Write(ctx, true, func(tx *Tx) error {
		old, ok, err := m.current(key)
		if err == nil {
			err = f(old, ok)
		}
		if err != nil {
			return err
		}
		if ok {
			tx.Put(Draft{Key: unsafeBytes(key), Kind: Tombstone})
		}
		return nil
	})
}
