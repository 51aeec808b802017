package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
)

// Succeeds reports whether this node can tell that no other incarnation of it has written since the
// one with the given epoch. That requires that it knows of no such incarnation, is clean, and has no
// failed or missing member, which might know of one. Call it when the initial sync is complete.
func (e *Engine) Succeeds(now time.Time, epoch uint64) bool {
	self := e.state.self
	if t := e.state.retired.Of(self.Node); t != nil && members.LastEpoch(t) > epoch {
		return false
	}
	isBetween := func(r *replica) bool { return r.id != self && r.id.Epoch > epoch }
	hasFailed := func(p *peer) bool { return p.state == PeerFailed && e.roster.isMember(now, p) }
	return e.Clean() && !e.MissesMembers(now) &&
		!slices.ContainsFunc(e.state.order.ofNode(self.Node), isBetween) && !slices.ContainsFunc(e.peers.all, hasFailed)
}
