package pipeline

import (
	"sync"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// zoneTable knows which members are in another zone than this node. The zero value knows of none.
type zoneTable struct {
	hasRemote atomic.Bool // lets a cluster without zones skip the lock
	mu        sync.RWMutex
	remote    map[string]bool
}

// SetZones records the zones of the members that have changed, for a node in the zone own. Nodes
// without a zone count as one more zone.
func (c *Counters) SetZones(own string, changed []transport.Member) {
	z := &c.zones
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.remote == nil {
		z.remote = map[string]bool{}
	}
	for _, m := range changed {
		delete(z.remote, m.Name)
		if m.Zone != own && m.State != transport.Left {
			z.remote[m.Name] = true
		}
	}
	z.hasRemote.Store(len(z.remote) > 0)
}

func (z *zoneTable) isRemote(peer string) bool {
	if !z.hasRemote.Load() {
		return false
	}
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.remote[peer]
}

// countCrossing counts the bytes of a message to or from a peer, if that peer is in another zone.
func (c *Counters) countCrossing(d *directionCounters, peer string, size int) {
	if c.zones.isRemote(peer) {
		d.crossZone.Add(uint64(size))
	}
}
