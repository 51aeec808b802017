package sealed

import (
	"context"
	"iter"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Change describes a local or remote change to one key of a [Map].
type Change[V any] struct {
	model.MapChange[V]

	// OldErr is the reason that the previous value cannot be read, or nil. If it is set, Existed is true
	// and Old is zero.
	OldErr error
}

// Watch returns an iterator over local and remote changes, as [model.Map.Watch] does. If a new value
// cannot be read, it yields the change with a zero Value and an error, and continues. Such a change is
// not a delete.
//
// A value is opened with the keys that the keyring has when the change is yielded. Changes that failed
// with [ErrNoKey] are not yielded again when the key is added. A resealed value counts as a change.
func (m *Map[V]) Watch(ctx context.Context, cfg model.WatchConfig) iter.Seq2[Change[V], error] {
	return func(yield func(Change[V], error) bool) {
		for box := range m.boxes.Watch(ctx, cfg) {
			c := Change[V]{
				Key: box.Key, Deleted: box.Deleted, Existed: box.Existed,
				Replica: box.Replica, Time: box.Time, More: box.More, StateEnd: box.StateEnd,
			}
			keys := m.keys.current()
			if c.Existed {
				c.Old, c.OldErr = m.read(keys, c.Key, box.Old)
			}
			var err error
			if !c.Deleted && !c.StateEnd {
				c.Value, err = m.read(keys, c.Key, box.Value)
			}
			if !yield(c, err) {
				return
			}
		}
	}
}
