package sim

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// peerView is one node's view of another.
type peerView struct {
	state engine.PeerState
	since time.Time // by the observing node's clock
}

// membership returns the true state of a node, as a perfect failure detector would report it.
func (n *Node) membership() engine.PeerState {
	switch {
	case n.Up():
		return engine.PeerAlive
	case n.left:
		return engine.PeerRemoved
	}
	return engine.PeerFailed
}

// setPeer reports the state of peer to the node at.
func (s *Sim) setPeer(at, peer *Node, state engine.PeerState) {
	if s.cfg.Knows != nil && !s.cfg.Knows(at.name, peer.name) {
		return
	}
	if b, ok := at.peers[peer]; !ok || b.state != state {
		self := peer.engine.Self()
		s.counts.addIf(countReturn, ok && state == engine.PeerAlive && !s.isMember(at, peer) &&
			at.engine.Vector().Version(self) < peer.engine.Vector().Version(self))
		if ok {
			peer.doubtedAt = s.now
		}
		at.peers[peer] = peerView{state, at.Clock()}
	}
	at.engine.SetPeer(at.Clock(), peer.name, state)
	if state == engine.PeerAlive {
		at.engine.SetZone(peer.name, peer.zone)
	}
	if state == engine.PeerRemoved && peer.membership() == engine.PeerRemoved {
		at.engine.NoteLeft(at.Clock(), peer.name)
	}
	at.notifyStanding(peer.name)
	at.reschedule()
	s.updateLinks()
}

// announce reports the state of n to all nodes that are up. With Config.Detect, only the nodes that
// n can reach are told.
func (s *Sim) announce(n *Node) {
	if s.cfg.Uniform {
		return
	}
	for _, p := range s.nodes {
		if p != n && p.Up() && (s.cfg.Detect == 0 || s.connected(p, n)) {
			s.setPeer(p, n, n.membership())
		}
	}
}

// introduce reports the state of all other nodes to a node that has just started.
func (s *Sim) introduce(n *Node) {
	if s.cfg.Uniform {
		return
	}
	for _, p := range s.nodes {
		if p != n {
			s.setPeer(n, p, p.membership())
		}
	}
	if s.cfg.Detect > 0 {
		s.detectAll()
	}
}

// detectAll schedules each node to detect the state of each other node after about Config.Detect.
// If that is 0, only crashes are detected, and immediately.
func (s *Sim) detectAll() {
	if s.cfg.Uniform {
		return
	}
	for _, at := range s.nodes {
		for _, peer := range s.nodes {
			switch {
			case at == peer || !at.Up():
			case s.cfg.Detect > 0:
				d := s.cfg.Detect/2 + time.Duration(s.netRand.Int63n(int64(s.cfg.Detect)))
				s.after(d, func() { s.detect(at, peer) })
			case !peer.Up() && at.peers[peer].state == engine.PeerAlive:
				s.setPeer(at, peer, engine.PeerFailed)
			}
		}
	}
}

// detect makes the node at mark peer as alive if messages pass both ways, and as failed otherwise.
// A peer that was removed stays removed.
func (s *Sim) detect(at, peer *Node) {
	b, known := at.peers[peer]
	removed := known && b.state == engine.PeerRemoved
	if !at.Up() || removed {
		return
	}
	now := engine.PeerFailed
	switch {
	case peer.left && !peer.Up():
		now = engine.PeerRemoved
	case peer.state == running && s.connected(at, peer):
		now = engine.PeerAlive
	}
	if !known || b.state != now {
		s.counts.addIf(countDetected, now == engine.PeerFailed)
		s.trace.event(s, [...]string{"finds alive", "finds failed", "finds gone"}[now], at, peer)
		s.setPeer(at, peer, now)
	}
}

// Lists returns the state of peer that the simulated membership last reported to n, and since when,
// by [Node.Clock]. The state is [engine.PeerRemoved] if n has not been told about peer.
func (n *Node) Lists(peer *Node) (state engine.PeerState, since time.Time) {
	view, known := n.peers[peer]
	if !known {
		return engine.PeerRemoved, time.Time{}
	}
	return view.state, view.since
}

// isMember reports whether a node counts another as a member.
func (s *Sim) isMember(at, peer *Node) bool {
	b, known := at.peers[peer]
	if !known {
		return false
	}
	failedRecently := b.state == engine.PeerFailed && at.Clock().Sub(b.since) < at.removeAfter
	return b.state == engine.PeerAlive || failedRecently
}

// isAlive reports whether peer is at itself, or is up and regarded as alive by at. peer may be nil.
func (s *Sim) isAlive(at, peer *Node) bool {
	b, known := at.peers[peer]
	return at == peer || (known && b.state == engine.PeerAlive && peer.Up())
}

// recordForcedExclusion counts a new exclusion that ExcludeAfter has caused.
func (n *Node) recordForcedExclusion() {
	if at, _ := n.engine.ForcedExclusion(); !at.IsZero() && !at.Equal(n.forcedAt) {
		n.forcedAt = at
		n.sim.counts.add(countForcedExclusion, 1)
		n.sim.trace.event(n.sim, "excludes without a majority", n)
	}
}

// Forget makes the node at remove peer from its membership, even if peer is still running.
func (s *Sim) Forget(at, peer *Node) {
	s.counts.add(countForget, 1)
	s.trace.event(s, "forget", at, peer)
	s.setPeer(at, peer, engine.PeerRemoved)
}

// Recall undoes [Sim.Forget]: the node at learns the true state of peer.
func (s *Sim) Recall(at, peer *Node) {
	s.trace.event(s, "recall", at, peer)
	s.setPeer(at, peer, peer.membership())
}

// Sync opens or closes a two-way stream between two running nodes. Config.Knows must hide the nodes
// from each other.
func (n *Node) Sync(with *Node, open bool) {
	s := n.sim
	kind := "close stream"
	if open {
		kind = "open stream"
	}
	s.trace.event(s, kind, n, with)
	for _, p := range [][2]*Node{{n, with}, {with, n}} {
		at, peer := p[0], p[1]
		delete(at.peers, peer)
		if open {
			at.peers[peer] = peerView{engine.PeerAlive, at.Clock()}
		}
		at.notifyStanding(peer.name)
		living, others := peer.engine.Lives()
		at.engine.Hear(append(living, others...))
		at.engine.SetGuest(at.Clock(), peer.name, open)
		if open {
			s.handleOutput(at, nil, nil, at.engine.Meet(at.Clock(), peer.name))
		}
		at.reschedule()
	}
	s.updateLinks()
}

// Follow opens or closes a one-way stream over which n receives the updates of upstream.
// Config.Knows must hide the nodes from each other.
func (n *Node) Follow(upstream *Node, open bool) {
	s := n.sim
	kind := "stop following"
	if open {
		kind = "follow"
	}
	s.trace.event(s, kind, n, upstream)
	for _, p := range [][2]*Node{{n, upstream}, {upstream, n}} {
		delete(p[0].peers, p[1])
		if open {
			p[0].peers[p[1]] = peerView{engine.PeerRemoved, p[0].Clock()} // messages are delivered, but it is not a member
		}
		p[0].notifyStanding(p[1].name)
	}
	upstream.engine.SetFollower(n.name, open)
	if open {
		living, others := upstream.engine.Lives()
		n.engine.Hear(append(living, others...))
	}
	n.engine.SetGuest(n.Clock(), upstream.name, open)
	if open {
		n.engine.Follow(n.Clock(), upstream.name)
		s.handleOutput(n, nil, nil, n.engine.Meet(n.Clock(), upstream.name))
	}
	n.reschedule()
	s.updateLinks()
}

// drawPeer replaces the only peer of n with a random one, for Config.Uniform. The new peer is
// reported as failed, because an engine starts an early exchange with a peer that becomes alive.
func (s *Sim) drawPeer(n *Node) {
	if n.peer != nil {
		n.engine.SetPeer(n.Clock(), n.peer.name, engine.PeerRemoved)
		n.peer = nil
	}
	if len(s.upNodes) < 2 {
		return
	}
	i := s.peerRand.Intn(len(s.upNodes) - 1)
	if i == n.upIndex {
		i = len(s.upNodes) - 1
	}
	n.peer = s.upNodes[i]
	n.engine.SetPeer(n.Clock(), n.peer.name, engine.PeerFailed)
}
