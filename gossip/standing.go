package gossip

import (
	"maps"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var _ model.StandingHost = (*host)(nil)

// standings is what membership said last of every other node that it named, for models
// that ask. It changes under Node.order and Node.mu.
type standings struct {
	of      map[string]model.Standing
	before  int // how many of those are present, and come before this node by name
	removed int // … and how many are gone
	// known is when this node has been there for RemoveAfter: who is gone by then, and
	// was not named, may be forgotten by all.
	known time.Time
}

// maxStandings bounds how many nodes are kept in mind of which membership has said that
// they are gone.
const maxStandings = 10_000

// Standing implements model.MemberHost.
func (h *host) Standing(node string, heard clock.Timestamp) model.Standing {
	n := h.node
	if node == n.cfg.Name {
		return model.Present
	}
	if s, ok := n.standings.of[node]; ok {
		return s
	}
	// Its updates may be here before membership names it, or long after.
	now := time.Now()
	if now.Before(n.standings.known) || now.Before(heard.Time().Add(n.cfg.RemoveAfter)) {
		return model.Absent
	}
	return model.Removed
}

// OnStanding implements model.StandingHost.
func (h *host) OnStanding(changed func(node string)) { h.told = append(h.told, changed) }

// First implements model.MemberHost.
func (h *host) First() bool { return h.node.standings.before == 0 }

// set notes what has become of a peer of the node self.
func (s *standings) set(self string, m peerMove) {
	count := func(sign int) {
		switch standing, ok := s.of[m.name]; {
		case ok && standing == model.Removed:
			s.removed += sign
		case ok && standing == model.Present && m.name < self:
			s.before += sign
		}
	}
	count(-1)
	switch m.state {
	case engine.PeerAlive:
		s.of[m.name] = model.Present
	case engine.PeerFailed:
		s.of[m.name] = model.Absent
	default:
		s.of[m.name] = model.Removed
	}
	if count(+1); s.removed > maxStandings {
		maps.DeleteFunc(s.of, func(_ string, s model.Standing) bool { return s == model.Removed })
		s.removed = 0
	}
}

// setStandings notes what has become of peers, and tells whoever wants to know. It is
// called under order and mu.
func (n *Node) setStandings(moved []peerMove) {
	for _, m := range moved {
		n.standings.set(n.cfg.Name, m)
	}
	for _, h := range n.spaces {
		for _, changed := range h.told {
			for _, m := range moved {
				changed(m.name)
			}
		}
	}
	for _, m := range moved {
		n.watches.noteMember(m.name)
		n.described.signal(m.name)
	}
	if len(moved) > 0 {
		n.tenders.signal()
	}
}
