package probe

import (
	"context"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A store is one node's handle to the data of a workload.
type store struct {
	handle model.Handle
	put    func(key string, version int, ttl time.Duration) error
	delete func(ctx context.Context, key string) error
	holds  func(key string, e entry) bool
	len    func() int
}

// mapStore returns a store for a new Map, whose values come from valueOf.
func mapStore[V comparable](valueOf func(version int) V) store {
	m := new(model.Map[V])
	return store{
		handle: m,
		delete: m.Delete,
		len:    m.Len,
		put: func(key string, version int, ttl time.Duration) error {
			if ttl == 0 {
				return m.Set(ctx, key, valueOf(version))
			}
			return m.SetTTL(ctx, key, valueOf(version), ttl)
		},
		holds: func(key string, e entry) bool {
			v, ok := m.Get(key)
			return ok && v == valueOf(e.version)
		},
	}
}

func newStringStore() store { return mapStore(value) }

// A featureFlag is a value of the flags workload.
type featureFlag struct {
	Revision       int
	Enabled        bool
	Percent        int
	Owner, Variant string
}

func newFlagStore() store {
	return mapStore(func(version int) featureFlag {
		return featureFlag{version, version%2 == 0, version % 100, "team-checkout", "one-page-form"}
	})
}
