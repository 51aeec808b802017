package cluster

import (
	"context"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// DataTypes lists the values of [Variant.Type].
var DataTypes = []string{"map", "register", "set", "counter"}

// A table presents one of the library's data types as a map from keys to the values of a [Workload].
// Each key has a single writer.
type table struct {
	handle model.Handle
	put    func(ctx context.Context, key string, value []byte) error
	get    func(key string) ([]byte, bool)
	len    func() int

	// Only maps support [Variant.Aged] and [Variant.Watch].
	delete func(ctx context.Context, key string) error
	watch  func(ctx context.Context, changed func())
}

func newTable(v Variant) table {
	switch {
	case v.Structs:
		return structTable()
	case v.Type == "register":
		r := new(model.Register[[]byte])
		return table{handle: r, put: r.Set, get: r.Get, len: r.Len}
	case v.Type == "set":
		return setTable()
	case v.Type == "counter":
		return counterTable()
	}
	m := new(model.Map[[]byte])
	return table{handle: m, put: m.Set, get: m.Get, len: m.Len, delete: m.Delete, watch: watchMap(m)}
}

func watchMap[V any](m *model.Map[V]) func(context.Context, func()) {
	return func(ctx context.Context, changed func()) {
		for range m.Watch(ctx, model.WatchConfig{State: true}) {
			changed()
		}
	}
}

func structTable() table {
	m := new(model.Map[Record])
	return table{
		handle: m, len: m.Len, delete: m.Delete, watch: watchMap(m),
		put: func(ctx context.Context, key string, value []byte) error {
			return m.Set(ctx, key, newRecord(key, value))
		},
		get: func(key string) ([]byte, bool) {
			r, ok := m.Get(key)
			return r.value(key), ok
		},
	}
}

// setTable has a set for each key. A write adds its value, and removes the previous one.
func setTable() table {
	s := new(model.Set[string])
	return table{
		handle: s,
		put: func(ctx context.Context, key string, value []byte) error {
			previous := slices.Collect(s.All(key))
			if err := s.Add(ctx, key, string(value)); err != nil || len(previous) == 0 {
				return err
			}
			return s.Remove(ctx, key, previous...)
		},
		// A write is complete once its removal has arrived, so the oldest element counts.
		get: func(key string) ([]byte, bool) {
			var oldest []byte
			for element := range s.All(key) {
				if value := []byte(element); oldest == nil || Seq(value) < Seq(oldest) {
					oldest = value
				}
			}
			return oldest, oldest != nil
		},
		len: func() int { return len(slices.Collect(s.Names())) },
	}
}

// counterTable has a counter for each key. A write raises it to the write's sequence number.
func counterTable() table {
	c := new(model.Counter)
	return table{
		handle: c, len: c.Len,
		put: func(ctx context.Context, key string, value []byte) error {
			return c.Add(ctx, key, int64(Seq(value))-c.Value(key))
		},
		get: func(key string) ([]byte, bool) {
			seq := int(c.Value(key))
			if seq <= 0 {
				return nil, false
			}
			return Value(seq), true
		},
	}
}
