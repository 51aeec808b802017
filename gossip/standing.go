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
	of map[string]model.Standing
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
func (h *host) First() bool {
	for name, s := range h.node.standings.of { // order: any is enough
		if s == model.Present && name < h.node.cfg.Name {
			return false
		}
	}
	return true
}

// setStandings notes what has become of peers, and tells whoever wants to know. It is
// called under order and mu.
func (n *Node) setStandings(moved []peerMove) {
	for _, m := range moved {
		switch m.state {
		case engine.PeerAlive:
			n.standings.of[m.name] = model.Present
		case engine.PeerFailed:
			n.standings.of[m.name] = model.Absent
		default:
			n.standings.of[m.name] = model.Removed
		}
	}
	if len(n.standings.of) > maxStandings {
		maps.DeleteFunc(n.standings.of, func(_ string, s model.Standing) bool { return s == model.Removed })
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
	}
	if len(moved) > 0 {
		n.described.signal()
		n.tenders.signal()
	}
}
