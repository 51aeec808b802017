package sim

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// liveConn is one direction of a live link. It carries one message at a time, in order, except that
// any number may be crossing between zones. A message in flight is lost if the link breaks.
type liveConn struct {
	id          uint64 // identifies the current link; 0 if there is none
	knownID     uint64 // the link that the sender believes is current; 0 if none
	busy        bool
	lastArrival time.Duration
}

// maxLinkNotifyDelay limits how long a node takes to notice that a link has opened or closed.
const maxLinkNotifyDelay = 50 * time.Millisecond

// conn returns the connection from n to a peer, creating it if necessary.
func (n *Node) conn(peer *Node) *liveConn {
	p := n.conns[peer]
	if p == nil {
		p = &liveConn{}
		n.conns[peer] = p
	}
	return p
}

// updateLinks opens and closes links to match the current state. Two nodes have a link if both are
// up, they can reach each other, and at least one of them wants it.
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

// resetLink closes the link between two nodes, and opens a new one if up is true.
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

// notifyLinks tells a node's engine which of its links have changed.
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

// feed sends a node's pending live messages over its idle links.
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

// sendLive sends a message over a live link.
func (s *Sim) sendLive(n, to *Node, m *message.Message) {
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
	sending, crossing := s.transmit(pkt, m, s.linkBetween(n, to))
	idleAt := s.now + sending + max(s.cfg.Live(s.liveRand), 0)
	p.lastArrival = max(p.lastArrival, idleAt+crossing)
	id := p.knownID
	release := func() {
		if p.knownID == id {
			p.busy = false
		}
	}
	feedAgain := func() {
		if n.engine == from {
			s.feed(n)
		}
	}
	if crossing > 0 {
		s.At(idleAt, func() { release(); feedAgain() })
	}
	s.At(p.lastArrival, func() {
		if crossing == 0 {
			release()
			defer feedAgain()
		}
		if p.id == id {
			s.deliver(pkt)
		} else {
			s.counts.add(countLiveLost, 1)
			s.trace.outcome(s, "lost with its link", pkt)
		}
	})
}
