package sim

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// checkContext checks a draft that n is about to write. Omitting an update from a context is like collecting
// its tombstone, so every member must have seen that update superseded (I6).
func (c *checker) checkContext(n *Node, space string, d model.Draft) {
	p := n.observed.probes[space]
	if p == nil || d.Context.Len() == 0 || c.sim.cfg.Knows != nil || c.sim.cfg.Uniform {
		return
	}
	writes := c.history.byKey[[2]string{space, string(d.Key)}]
	for _, sibling := range writes {
		if _, ok := p.retained.records[sibling]; !ok || !d.Context.Covers(sibling.Dot) {
			continue
		}
		for _, e := range writes {
			if sibling.Context.Covers(e.Dot) && !d.Context.Covers(e.Dot) {
				c.checkOmitted(n, e)
			}
		}
	}
}

// checkOmitted checks an update that n has omitted from a context.
//
// It is checked only on members that all nodes have regarded as alive since it was written, and not
// with streams, because other nodes resync. See TestSwarmFindsEagerContexts.
func (c *checker) checkOmitted(n *Node, e *record) {
	c.sim.counts.add(countOmitted, 1)
	for _, member := range c.sim.upNodes {
		p := member.observed.probes[e.Space]
		if p == nil {
			continue
		}
		if _, ok := p.retained.records[e]; !ok || member.isCollectable(e) || !c.wasMemberSince(member, e) {
			continue
		}
		sawSuperseded := slices.ContainsFunc(c.history.writesTo(e), func(w *record) bool {
			return w.Context.Covers(e.Dot) && (w.withdrawn || member.observed.vector.Covers(w.Dot))
		})
		if !sawSuperseded {
			_ = c.sim.violate("I6", n, "omitted %s from a context, but member %s has not seen it superseded", describe(&e.Update), member.name)
			return
		}
	}
}

// wasMemberSince reports whether all nodes have regarded n as alive ever since e was written.
func (c *checker) wasMemberSince(n *Node, e *record) bool {
	doubts := func(o *Node) bool { return o != n && o.Up() && o.peers[n].state != engine.PeerAlive }
	return max(n.startedAt, n.doubtedAt) <= e.at && !slices.ContainsFunc(c.sim.nodes, doubts)
}

// endDoubts records that n, which is stopping, no longer regards any peer as failed or removed.
func (n *Node) endDoubts() {
	for peer, view := range n.peers { // order: the entries are independent
		if view.state != engine.PeerAlive {
			peer.doubtedAt = n.sim.now
		}
	}
}
