package sealed

import (
	"context"
	"fmt"
	"iter"
)

// Stale returns an iterator over the keys whose values do not name the keyring's first key, in sorted
// order. That includes values that need a missing key or are not sealed at all. Stale decrypts nothing.
// It reads a snapshot of this node's values, so the loop body may call [Map.Reseal].
func (m *Map[V]) Stale() iter.Seq[string] {
	return func(yield func(string) bool) {
		for key, box := range m.boxes.All() {
			if !m.keys.current().isCurrent(box) && !yield(key) {
				return
			}
		}
	}
}

// Reseal encrypts the value of key again with the keyring's first key. It keeps the value's encoding
// and expiry time. It writes nothing if key has no value or the first key already sealed it, and returns
// [ErrNoKey] or [ErrInvalid] if the value cannot be opened.
//
// Reseal never undoes a write that this node has applied. But it is a new write, so it wins over an
// earlier change or delete that has not arrived yet. Call it on one node, while all members are
// reachable and writers on other nodes are paused. Nothing calls it automatically.
//
// While the node is catching up or repairing its state, its values may be outdated, so Reseal waits. It returns
// gossip.ErrStalled if the node makes no progress for 30 seconds.
func (m *Map[V]) Reseal(ctx context.Context, key string) error {
	if err := m.node.AwaitCurrent(ctx); err != nil {
		return fmt.Errorf("sealed: reseal %q: wait for the node to catch up: %w", key, err)
	}
	return m.Edit(ctx, func(e *Edit[V]) error {
		box, ok := e.boxes.Get(key)
		if !ok {
			return nil
		}
		keys := m.keys.current()
		p, err := keys.open(m.space, key, box)
		if err != nil || keys.isCurrent(box) {
			return err
		}
		return e.put(key, p)
	})
}
