package sim

import (
	"cmp"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// linkBetween returns the network from one node to another.
func (s *Sim) linkBetween(from, to *Node) *Link {
	if s.cfg.LinkOf == nil {
		return &s.cfg.Link
	}
	l := s.cfg.LinkOf(from.name, to.name)
	return &l
}

// isQueueFull reports whether a packet would wait too long for the bandwidth of its path.
func (s *Sim) isQueueFull(p *packet, link *Link) bool {
	return link.Bandwidth > 0 && s.idleAt[[2]*Node{p.from, p.to}]-s.now > cmp.Or(link.MaxQueue, time.Second)
}

// transmit puts a packet with the message m on its path. It returns the time that the packet spends
// waiting for bandwidth and being transmitted, and the time that it then takes to cross between zones.
func (s *Sim) transmit(p *packet, m *message.Message, link *Link) (sending, crossing time.Duration) {
	if link.Bandwidth > 0 {
		size := len(p.bytes)
		if p.message != nil {
			size = p.from.codec.Size(m)
		}
		path := [2]*Node{p.from, p.to}
		s.counts.addIf(countQueued, s.idleAt[path] > s.now)
		s.idleAt[path] = max(s.idleAt[path], s.now) + time.Duration(float64(8*size)/float64(link.Bandwidth)*float64(time.Second))
		sending = s.idleAt[path] - s.now
	}
	if p.from.zone != p.to.zone {
		for i := range m.Batches {
			s.counts.add(countCrossing, uint64(len(m.Batches[i].Updates)))
		}
		if s.cfg.CrossZone != nil {
			crossing = max(s.cfg.CrossZone(s.netRand), 0)
		}
	}
	return sending, crossing
}
