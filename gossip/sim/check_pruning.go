package sim

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// knownVector returns a node's vector, extended with the final versions of the replicas that it has
// pruned. It also checks each replica that the node has just pruned.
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

// withPruned extends v with the final versions of the replicas that a node has pruned.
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
		w.sender = nil // digests omit the replica from now on
		return true
	})
	v.Merge(w.pruned)
	return v
}

// checkPruned checks a replica that a node has just pruned at the given version (I17).
//
// If the node is the first to prune it, no live member may retain a live update of the replica.
// Otherwise, a clean node that retains anything must have had the same version as the first node. A
// node that received a late update after the members had agreed has a higher version, and must be
// dirty.
func (c *checker) checkPruned(n *Node, id clock.Replica, version clock.Version) {
	k := slices.IndexFunc(c.pruned, func(e clock.Entry) bool { return e.Replica == id })
	if k < 0 {
		c.pruned = append(c.pruned, clock.Entry{Replica: id, Version: version})
		c.majorityAtPruning[id] = c.majorityVersion(id)
		for _, p := range c.sim.nodes { // a node may already know of the pruning, and now gets the final version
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
				continue // p has not agreed, or has received more since; it will resync
			}
			for _, probe := range p.observed.probes { // order: any match will do
				for r := range probe.retained.records { // order: any match will do
					switch {
					case !p.Up() || r.Replica != id || r.Collectable():
					case c.knowsSuperseder(n, probe.Model, r):
						c.sim.counts.add(countExcusedSuperseded, 1)
					default:
						_ = c.sim.violate("I17", n, "pruned %v, but %s retains %s", id, p.name, describe(&r.Update))
						return
					}
				}
			}
		}
		return
	}
	if c.sim.cfg.Disk != nil && !slices.ContainsFunc(c.sim.nodes, func(p *Node) bool { return p != n && p.Up() && p.engine.IsVanished(id) }) {
		c.sim.counts.add(countExcusedNotAgreed, 1)
		c.pruned[k].Version = version // all nodes have restarted from older copies of their disks
		return
	}
	retains := slices.ContainsFunc(n.engine.Spaces(), func(s engine.SpaceStatus) bool { return s.Updates > 0 })
	final := c.pruned[k].Version
	if version > final && !c.isTruncated(n, id) && n.engine.Clean() || version < final && n.engine.Clean() && retains {
		_ = c.sim.violate("I17", n, "pruned %v at version %d, but another node pruned it at version %d", id, version, final)
	}
}

// knowsSuperseder reports whether a node's vector covers an update that supersedes e and was not withdrawn.
func (c *checker) knowsSuperseder(n *Node, m model.Model, e *record) bool {
	return slices.ContainsFunc(c.history.writesTo(e), func(w *record) bool {
		return !w.withdrawn && n.observed.vector.Covers(w.Dot) && m.Supersedes(&w.Update, &e.Update)
	})
}

// hasHeard reports whether n has heard of the current incarnation of p.
func (c *checker) hasHeard(n, p *Node) bool {
	self := p.engine.Self()
	contact, _ := n.engine.Contact(p.name)
	return contact.Life == self || n.observed.reported[self] || n.engine.Vector().Version(self) > 0
}

// isRetired reports whether a node knows that an incarnation has ended.
func (c *checker) isRetired(n *Node, id clock.Replica) bool {
	return slices.ContainsFunc(n.engine.Retired(), func(t engine.Retirement) bool {
		return t.Node == id.Node && id.Epoch <= t.Gone
	})
}

// isTruncated reports whether a node knows that a replica was retired, and has none of its updates
// after the final version.
func (c *checker) isTruncated(n *Node, id clock.Replica) bool {
	return slices.ContainsFunc(n.engine.Retired(), func(t engine.Retirement) bool {
		return t.Node == id.Node && t.Gone == id.Epoch && n.engine.Vector().Version(id) <= t.Final
	})
}
