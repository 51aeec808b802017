// Package membercache caches the member list of a transport, so that programs can read it for each
// request without waiting for each other.
package membercache

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A Cache holds a member list until its next change. The zero value is empty.
type Cache struct {
	current atomic.Pointer[list]
}

type list struct {
	members []transport.Member
	changed <-chan struct{}
}

// Get returns a copy of the members, and the channel that is closed when they change. If the cache is empty, Get
// calls build with mu held, and keeps its results. Otherwise it takes no lock.
func (c *Cache) Get(mu *sync.Mutex, build func() ([]transport.Member, <-chan struct{})) ([]transport.Member, <-chan struct{}) {
	l := c.current.Load()
	if l == nil {
		l = c.fill(mu, build)
	}
	return slices.Clone(l.members), l.changed
}

func (c *Cache) fill(mu *sync.Mutex, build func() ([]transport.Member, <-chan struct{})) *list {
	mu.Lock()
	defer mu.Unlock()
	l := c.current.Load()
	if l == nil {
		l = new(list)
		l.members, l.changed = build()
		c.current.Store(l)
	}
	return l
}

// Reset empties the cache. The caller must hold the mutex that Get uses, and must call Reset before closing the channel,
// so that woken goroutines get the new list.
func (c *Cache) Reset() { c.current.Store(nil) }
