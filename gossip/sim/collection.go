package sim

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// isDead reports whether a node may have collected an update.
func (n *Node) isDead(r *record) bool {
	return r.IsTombstone() || r.Expires != 0 && r.Expires <= n.engine.Now(n.Clock())
}

// checkCollected looks at the dead updates that a node has just collected: every member
// knows them (I6), if it lived when they were written, and neither of the two has taken them away
// because their writer's life had ended before. Those that were taken over from another
// node's floor are judged there.
func (c *checker) checkCollected(n *Node, m *engine.Message) {
	w := &n.watch
	removed := w.removed
	w.removed = nil
	collected := n.engine.Stats().Collected
	if collected == w.buried || m != nil || c.sim.cfg.Uniform {
		w.buried = collected
		return
	}
	w.buried = collected
	for _, p := range c.sim.nodes {
		if p == n || !c.sim.isMember(n, p) {
			continue
		}
		for _, t := range removed {
			switch {
			case p.began > t.at, p.watch.vector.Covers(t.Dot):
			case isLost(n, p):
				c.sim.counts.add(countExcusedLost, 1)
			case isCutAway(n, t.Dot), p.watch.cut.Covers(t.Dot):
				c.sim.counts.add(countExcusedCut, 1)
			default:
				_ = c.sim.violate("I6", n, "it has collected %s, which %s does not know at %v", describe(&t.Update), p.name, p.watch.vector)
				return
			}
		}
	}
}

// isLost reports whether a node takes another one for failed, and knows that it has left or was declared lost. It
// may live all the same, and have begun another life since.
func isLost(n, p *Node) bool {
	known, _ := n.engine.Contact(p.name)
	return !known.Failed.IsZero() && slices.ContainsFunc(n.engine.Retired(), func(t engine.Retirement) bool {
		return t.Node == p.name && known.Life.Epoch <= t.Gone
	})
}

// isCutAway reports whether a life ended before it wrote an update, for all that a node knows.
func isCutAway(n *Node, d clock.Dot) bool {
	return slices.ContainsFunc(n.engine.Retired(), func(t engine.Retirement) bool {
		return t.Node == d.Replica.Node && t.Gone == d.Replica.Epoch && d.Version > t.Final
	})
}

// collectedOver reports whether a dead update that supersedes e was collected, by floors
// or because its replica has vanished. After somebody has given up, that may be one whose place
// another update has taken since: what all knew to be dead then, that one need not supersede.
func (c *checker) collectedOver(n *Node, m model.Model, floors clock.Vector, o *retention, e *record) bool {
	over := func(t *record) bool {
		gone := t.Version <= floors.Version(t.Replica) || n.engine.IsVanished(t.Replica)
		return gone && n.isDead(t) && t.Space == e.Space && m.Supersedes(&t.Update, &e.Update)
	}
	for t := range o.records { // order: it only asks whether there is one
		if over(t) {
			return true
		}
	}
	for _, a := range c.history.authors { // order: as above
		for _, t := range a.written {
			if c.forgot.Covers(t.Dot) && n.watch.vector.Covers(t.Dot) && over(t) {
				return true
			}
		}
	}
	return false
}

// deleted reports whether a node knows a tombstone over e, or what expires, whose writer
// had seen e. One that somebody may have forgotten by giving up does not count: it may have
// been superseded by what is lost, or have been collected by nodes that are. Nor does one that
// was superseded by what somebody has taken away.
func (c *checker) deleted(n *Node, m model.Model, e *record) bool {
	for _, a := range c.history.authors { // order: it only asks whether there is one
		for _, t := range a.written {
			if t.Collectable() && t.Space == e.Space && n.watch.vector.Covers(t.Dot) && !c.forgot.Covers(t.Dot) && t.saw.Covers(e.Dot) && m.Supersedes(&t.Update, &e.Update) && !c.isSucceeded(m, t) {
				return true
			}
		}
	}
	return false
}

// isSucceeded reports whether something supersedes t that somebody has taken away.
func (c *checker) isSucceeded(m model.Model, t *record) bool {
	for _, a := range c.history.authors { // order: it only asks whether there is one
		for _, w := range a.written {
			if w.taken && w.Space == t.Space && m.Supersedes(&w.Update, &t.Update) {
				return true
			}
		}
	}
	return false
}
