package sim

import (
	"slices"
	"time"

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
	c.noteCollection(n, removed)
	for _, p := range c.sim.nodes {
		if p == n || !c.sim.isMember(n, p) {
			continue
		}
		for _, t := range removed {
			switch {
			case p.began > t.at, p.watch.vector.Covers(t.Dot):
			case n.peers[p].state == engine.PeerFailed && n.engine.Time(n.Clock()).Sub(t.Time.Time()) >= n.removeAfter-time.Millisecond:
				// A failed member holds a tombstone back until that is RemoveAfter old.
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

// collectedOver reports whether a node has collected a dead update that supersedes e.
func (c *checker) collectedOver(n *Node, m model.Model, floors clock.Vector, e *record) bool {
	for _, a := range c.history.authors { // order: it only asks whether there is one
		for _, t := range a.written {
			gone := t.Version <= floors.Version(t.Replica) || n.engine.IsVanished(t.Replica)
			if gone && n.watch.vector.Covers(t.Dot) && n.isDead(t) && t.Space == e.Space && m.Supersedes(&t.Update, &e.Update) {
				return true
			}
		}
	}
	return false
}

// isSucceeded reports whether something supersedes t that was withdrawn or is stranded.
func (c *checker) isSucceeded(m model.Model, t *record) bool {
	for _, a := range c.history.authors { // order: it only asks whether there is one
		for _, w := range a.written {
			if (w.taken || w.stranded) && w.Space == t.Space && m.Supersedes(&w.Update, &t.Update) {
				return true
			}
		}
	}
	return false
}
