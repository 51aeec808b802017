package sim

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// liveConn is one direction of a link. What goes through it arrives in order, one message at
// a time, or is lost when the link breaks.
type liveConn struct {
	id          uint64 // of the link; 0: there is none
	knownID     uint64 // the life that its sender knows of; 0: none
	busy        bool
	lastArrival time.Duration // when the last message arrives
}

// maxLinkNotifyDelay is how long an end of a link takes to notice what became of it, at most.
const maxLinkNotifyDelay = 50 * time.Millisecond

// conn returns the direction of a link from n to a peer.
func (n *Node) conn(peer *Node) *liveConn {
	p := n.conns[peer]
	if p == nil {
		p = &liveConn{}
		n.conns[peer] = p
	}
	return p
}

// updateLinks makes and breaks links as it must be now: two nodes that are up and hear each
// other have one if one of them wants it.
func (s *Sim) updateLinks() {
	if s.cfg.Live == nil {
		return
	}
	for _, a := range s.nodes {
		for _, b := range s.nodes[a.index+1:] {
			up := a.Up() && b.Up() && !s.isCut(a, b) && !s.isCut(b, a) &&
				(slices.Contains(a.engine.Neighbours(), b.name) || slices.Contains(b.engine.Neighbours(), a.name))
			if up != (a.conn(b).id > 0) {
				s.resetLink(a, b, up)
			}
		}
	}
}

// Snap breaks the live link between two nodes, if there is one, and replaces it. Messages in flight
// on the link are lost, and both nodes notice shortly afterward.
func (s *Sim) Snap(a, b *Node) {
	if a != b && s.cfg.Live != nil && a.conn(b).id > 0 {
		s.trace.event(s, "snap", a, b)
		s.resetLink(a, b, true)
	}
}

// resetLink ends a link, and makes another if there is to be one.
func (s *Sim) resetLink(a, b *Node, up bool) {
	id := uint64(0)
	if up {
		s.lastLinkID++
		id = s.lastLinkID
	}
	for _, p := range [][2]*Node{{a, b}, {b, a}} {
		n, peer := p[0], p[1]
		n.conn(peer).id = id
		s.after(time.Duration(s.liveRand.Int63n(int64(maxLinkNotifyDelay))), func() { s.notifyLinks(n) })
	}
}

// notifyLinks tells a node what became of its links.
func (s *Sim) notifyLinks(n *Node) {
	if n.state != running {
		return
	}
	for _, peer := range s.nodes {
		p := n.conns[peer]
		if p == nil || p.knownID == p.id {
			continue
		}
		p.knownID, p.busy = p.id, false
		s.handleOutput(n, nil, nil, n.engine.SetLink(n.Clock(), peer.name, p.id > 0))
	}
}

// feed gives the links of a node what they can take.
func (s *Sim) feed(n *Node) {
	for more := s.cfg.Live != nil && n.state == running; more; {
		var ready []string
		for _, peer := range s.nodes {
			if p := n.conns[peer]; p != nil && p.knownID > 0 && !p.busy {
				ready = append(ready, peer.name)
			}
		}
		out := n.engine.Feed(n.Clock(), ready)
		n.reschedule()
		for i := range out.Live {
			for _, to := range out.Live[i].To {
				s.sendLive(n, s.byName[to], out.Live[i].Message)
			}
		}
		more = out.Fresh
	}
}

// sendLive lets a live message go over a link.
func (s *Sim) sendLive(n, to *Node, m *engine.Message) {
	pkt := &packet{from: n, to: to, stream: true}
	if n.encoder == nil {
		pkt.message = m
	} else {
		pkt.bytes = n.encoder.Encode(m)
	}
	if s.check != nil {
		s.check.checkSize(n, pkt, m)
	}
	s.trace.packet(s, "feed", pkt)
	s.sampleForReplay(pkt)
	p, from := n.conn(to), n.engine
	p.busy = true
	p.lastArrival = max(p.lastArrival, s.now+max(s.cfg.Live(s.liveRand), 0))
	id := p.knownID
	s.At(p.lastArrival, func() {
		if p.knownID == id {
			p.busy = false
		}
		if p.id == id {
			s.deliver(pkt)
		} else {
			s.counts.add(countLiveLost, 1)
			s.trace.outcome(s, "lost with its link", pkt)
		}
		if n.engine == from {
			s.feed(n)
		}
	})
}
