package engine

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/schedule"
)

// SetZone records the zone of a peer, according to membership. Call it after [Engine.SetPeer] has
// reported the peer as alive, and whenever its zone changes.
func (e *Engine) SetZone(name, zone string) {
	if p := e.peers.byName[name]; p != nil && p.zone != zone {
		e.peers.setZone(p, zone)
		e.broadcast.invalidate()
	}
}

// zoneTable groups the live members by zone. Those without a zone form a group with the empty name.
// A node that has no zone itself keeps the table empty, and ignores zones.
type zoneTable struct {
	self      string // this node's zone
	hash      schedule.Hash
	names     []string                 // the other zones that have live members, sorted
	members   map[string][]*peer       // by zone, in order of rank
	neighbors *schedule.Neighbors      // among the members of this node's zone
	minRTT    map[string]time.Duration // the shortest round trip to each other zone, if known
}

func newZoneTable(node, zone string, hash schedule.Hash) zoneTable {
	return zoneTable{
		self:      zone,
		hash:      hash,
		members:   map[string][]*peer{},
		neighbors: schedule.NewNeighbors(node, hash),
		minRTT:    map[string]time.Duration{},
	}
}

// observeRTT records a round trip to a member of a zone.
func (zt *zoneTable) observeRTT(zone string, rtt time.Duration) {
	if zone == "" || zone == zt.self || zt.members[zone] == nil {
		return
	}
	if least, ok := zt.minRTT[zone]; !ok || rtt < least {
		zt.minRTT[zone] = rtt
	}
}

// isZoned reports whether this node routes by zone: it has one, and some live member is outside it.
func (zt *zoneTable) isZoned() bool { return len(zt.names) > 0 }

// compare orders node names by rank, which is the same on all nodes. The first members of a zone are
// its bridges.
func (zt *zoneTable) compare(a, b string) int {
	return cmp.Or(cmp.Compare(zt.hash("", a), zt.hash("", b)), cmp.Compare(a, b))
}

// search returns the position of a node among the members of a zone, and whether it is listed there.
func (zt *zoneTable) search(zone, node string) (int, bool) {
	return slices.BinarySearchFunc(zt.members[zone], node, func(p *peer, n string) int { return zt.compare(p.name, n) })
}

// set adds a peer to its zone, or removes it.
func (zt *zoneTable) set(p *peer, listed bool) {
	if zt.self == "" {
		return
	}
	i, found := zt.search(p.zone, p.name)
	if found == listed {
		return
	}
	if listed {
		zt.members[p.zone] = slices.Insert(zt.members[p.zone], i, p)
	} else {
		zt.members[p.zone] = slices.Delete(zt.members[p.zone], i, i+1)
	}
	empty := len(zt.members[p.zone]) == 0
	if empty {
		delete(zt.members, p.zone)
		delete(zt.minRTT, p.zone)
	}
	switch i, found := slices.BinarySearch(zt.names, p.zone); {
	case p.zone == zt.self && listed:
		zt.neighbors.Add(p.name)
	case p.zone == zt.self:
		zt.neighbors.Remove(p.name)
	case empty:
		zt.names = slices.Delete(zt.names, i, i+1)
	case !found:
		zt.names = slices.Insert(zt.names, i, p.zone)
	}
}

// check returns an error unless the table lists exactly the members among the live peers.
func (zt *zoneTable) check(alive peerList) error {
	listed := len(zt.members[zt.self])
	for _, zone := range zt.names {
		listed += len(zt.members[zone])
	}
	for _, p := range alive {
		if zt.self == "" || p.isStreamPeer() {
			continue
		}
		if _, ok := zt.search(p.zone, p.name); !ok {
			return fmt.Errorf("engine: %s is not listed in its zone %q", p.name, p.zone)
		}
		listed--
	}
	if listed != 0 {
		return fmt.Errorf("engine: the zones list %d peers that are not live members", listed)
	}
	return nil
}

// isInOtherZone reports whether p's zone differs from the given one, and neither is empty.
func (p *peer) isInOtherZone(zone string) bool { return zone != "" && p.zone != "" && p.zone != zone }

// A side says where a peer is, as seen from a node that has a zone.
type side uint8

const (
	sideStream   side = iota // a stream peer or a follower
	sideLocal                // a member in this node's zone
	sideForeign              // a member in another zone
	sideZoneless             // a member without a zone, or a node that membership does not list
)

// sideOf returns the side of the named node.
func (pt *peerTable) sideOf(name string) side {
	switch p := pt.byName[name]; {
	case pt.followers[name], p != nil && p.isStreamPeer():
		return sideStream
	case p == nil || p.zone == "":
		return sideZoneless
	case p.zone == pt.zones.self:
		return sideLocal
	}
	return sideForeign
}
