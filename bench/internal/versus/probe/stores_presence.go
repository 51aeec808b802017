//go:build !nopresencemap

package probe

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// newPresenceStore returns a store for a new PresenceMap, in which each key has one owner.
func newPresenceStore() store {
	m := new(model.PresenceMap[string])
	var names [workloadNodes]string
	for i := range names {
		names[i] = nodeName(i)
	}

	return store{
		handle: m,
		delete: m.Delete,
		len:    m.Len,
		put: func(key string, version int, _ time.Duration) error {
			return m.Set(ctx, key, value(version))
		},
		holds: func(key string, e entry) bool {
			for owner, v := range m.Get(key) {
				if owner == names[e.writer] {
					return v == value(e.version)
				}
			}
			return false
		},
	}
}
