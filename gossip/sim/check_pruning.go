package sim

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// knownVector returns what a node knows: its vector, and all of replicas that have vanished,
// as they were then.
func (c *checker) knownVector(n *Node) clock.Vector {
	now, before, i := n.engine.Vector(), n.observed.vector, 0
	for j := range before.Len() {
		e := before.At(j)
		for i < now.Len() && now.At(i).Replica.Compare(e.Replica) < 0 {
			i++
		}
		present := i < now.Len() && now.At(i).Replica == e.Replica
		if !present && e.Version > 0 && n.observed.pruned.Version(e.Replica) == 0 && n.engine.IsVanished(e.Replica) {
			c.checkPruned(n, e.Replica, e.Version)
		}
	}
	return c.withPruned(n, now)
}

// withPruned adds what is known of replicas that have vanished at a node.
func (c *checker) withPruned(n *Node, v clock.Vector) clock.Vector {
	w := &n.observed
	w.prunedElsewhere = append(w.prunedElsewhere, c.pruned[w.prunedSeen:]...)
	w.prunedSeen = len(c.pruned)
	w.prunedElsewhere = slices.DeleteFunc(w.prunedElsewhere, func(e clock.Entry) bool {
		if !n.engine.IsVanished(e.Replica) {
			return false
		}
		w.pruned.Set(e.Replica, e.Version)
		if w.vector.Version(e.Replica) < e.Version {
			w.prunedEarly[e.Replica] = true
		}
		w.prunedHash += c.entryHash(clock.Entry{Replica: e.Replica})
		w.sender = nil // digests leave it out from now on
		return true
	})
	v.Merge(w.pruned)
	return v
}

// checkPruned compares how much a node knew of a replica that has just vanished there
// with what the first one knew: a clean node that shows anything knew the same. Who got
// something late, after all had agreed, knew more, and is not clean.
func (c *checker) checkPruned(n *Node, id clock.Replica, version clock.Version) {
	k := slices.IndexFunc(c.pruned, func(e clock.Entry) bool { return e.Replica == id })
	if k < 0 {
		c.pruned = append(c.pruned, clock.Entry{Replica: id, Version: version})
		c.majorityAtPruning[id] = c.majorityVersion(id)
		for _, p := range c.sim.nodes { // all that know that it has vanished know so much of it
			if p != n && p.Up() {
				c.observe(p)
			}
		}
		for _, p := range c.sim.nodes {
			if p == n || p.engine.IsVanished(id) || !c.sim.isAlive(n, p) {
				continue
			}
			if !c.hasHeard(n, p) || p.observed.vector.Version(id) > version {
				c.sim.counts.add(countExcusedNotAgreed, 1)
				continue // its present life has not agreed, or got something since: it learns that, and resyncs
			}
			for _, probe := range p.observed.probes { // order: it only asks whether there is one
				for r := range probe.retained.records { // order: as above
					switch {
					case !p.Up() || r.Replica != id || r.Collectable():
					case c.knowsSuperseder(n, probe.Model, r):
						c.sim.counts.add(countExcusedSuperseded, 1)
					default:
						_ = c.sim.violate("I17", n, "%v has vanished here, but %s retains %s", id, p.name, describe(&r.Update))
						return
					}
				}
			}
		}
		return
	}
	if c.sim.cfg.Disk != nil && !slices.ContainsFunc(c.sim.nodes, func(p *Node) bool { return p != n && p.Up() && p.engine.IsVanished(id) }) {
		c.sim.counts.add(countExcusedNotAgreed, 1)
		c.pruned[k].Version = version // all have begun again, from older copies
		return
	}
	retains := slices.ContainsFunc(n.engine.Spaces(), func(s engine.SpaceStatus) bool { return s.Updates > 0 })
	final := c.pruned[k].Version
	if version > final && !c.isTruncated(n, id) && n.engine.Clean() || version < final && n.engine.Clean() && retains {
		_ = c.sim.violate("I17", n, "%v has vanished here at version %d, elsewhere at %d", id, version, final)
	}
}

// knowsSuperseder reports whether a node's vector covers an update that supersedes e and was not withdrawn.
func (c *checker) knowsSuperseder(n *Node, m model.Model, e *record) bool {
	return slices.ContainsFunc(c.history.writesTo(e), func(w *record) bool {
		return !w.withdrawn && n.observed.vector.Covers(w.Dot) && m.Supersedes(&w.Update, &e.Update)
	})
}

// hasHeard reports whether a node has heard of the present life of another one.
func (c *checker) hasHeard(n, p *Node) bool {
	self := p.engine.Self()
	contact, _ := n.engine.Contact(p.name)
	return contact.Life == self || n.observed.reported[self] || n.engine.Vector().Version(self) > 0
}

// isRetired reports whether a node knows that nothing more is written in a life.
func (c *checker) isRetired(n *Node, id clock.Replica) bool {
	return slices.ContainsFunc(n.engine.Retired(), func(t engine.Retirement) bool {
		return t.Node == id.Node && id.Epoch <= t.Gone
	})
}

// isTruncated reports whether a node has taken away what a replica wrote after its node was
// declared lost.
func (c *checker) isTruncated(n *Node, id clock.Replica) bool {
	return slices.ContainsFunc(n.engine.Retired(), func(t engine.Retirement) bool {
		return t.Node == id.Node && t.Gone == id.Epoch && n.engine.Vector().Version(id) <= t.Final
	})
}
