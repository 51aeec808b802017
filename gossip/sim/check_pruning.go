package sim

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// pruning is the checker's record of a replica that some node has pruned.
type pruning struct {
	versions []clock.Version // the versions at which nodes have decided to prune it, oldest first
	majority clock.Version   // the version that a majority of the running nodes had at the latest decision
}

// prunedView is the checker's view of the replicas that one node has pruned.
type prunedView struct {
	versions clock.Vector             // the version at which each was pruned
	hash     uint64                   // hash of the replica IDs in versions
	records  map[clock.Replica]uint64 // the Turn of each one's pruning
	early    map[clock.Replica]bool   // those pruned before the node had all their updates

	named     uint64 // Engine.Named at the last refresh, which grows when a retirement changes
	decisions int    // checker.decisions at the last refresh
}

// isSealed reports whether the node has pruned a replica in a way that cannot be undone.
func (v *prunedView) isSealed(id clock.Replica) bool { return v.records[id] == message.Sealed }

// knownVector returns a node's vector, extended with the versions of the replicas that it has pruned.
// It also checks each replica that the node has just pruned. A revived replica is
// back in the engine's vector, so I1 requires that it resumes from the version at which it was pruned.
func (c *checker) knownVector(n *Node) clock.Vector {
	if v := &n.observed.pruned; v.named != n.engine.Named() || v.decisions != c.decisions {
		c.refreshPruned(n)
	}
	return c.withPruned(n, n.engine.Vector())
}

// withPruned extends v with the versions of the replicas that a node has pruned.
func (c *checker) withPruned(n *Node, v clock.Vector) clock.Vector {
	v.Merge(n.observed.pruned.versions)
	return v
}

// refreshPruned updates the view of the replicas that a node has pruned.
func (c *checker) refreshPruned(n *Node) {
	w, decisions := &n.observed, c.decisions
	old := w.pruned
	now := prunedView{records: map[clock.Replica]uint64{}, early: old.early, named: n.engine.Named()}
	var entries []clock.Entry
	for _, t := range n.engine.Retired() {
		if t.Retracted {
			c.retracted[clock.Replica{Node: t.Node, Epoch: t.Gone}] = true
		}
		for _, epoch := range c.prunedEpochs(&t) {
			id, p := clock.Replica{Node: t.Node, Epoch: epoch}, pruningIn(&t, epoch)
			if p.Turn == message.Sealed && !c.sim.sealsPrunings && !c.retracted[id] && epoch > t.Before {
				_ = c.sim.violate("I17", n, "sealed the pruning of %v, although it was not retracted and all nodes record its version", id)
			}
			version := c.prunedVersion(n, id, p)
			now.records[id] = p.Turn
			now.hash += c.entryHash(clock.Entry{Replica: id})
			now.early[id] = now.early[id] || w.vector.Version(id) < version
			entries = append(entries, clock.Entry{Replica: id, Version: version})
		}
	}
	now.versions = clock.NewVector(entries)
	now.decisions = c.decisions
	w.pruned = now
	if now.hash != old.hash {
		w.sender = nil // digests omit other replicas from now on
	}
	if c.decisions == decisions {
		return
	}
	for _, p := range c.sim.upNodes { // a node may already know of a sealed pruning, and now gets its version
		if p != n {
			c.observe(p)
		}
	}
}

// prunedEpochs returns the epochs that t prunes. Of those that it only summarizes, it returns the ones
// that have written.
func (c *checker) prunedEpochs(t *message.Retirement) []uint64 {
	if t.Before == 0 {
		return t.Vanished
	}
	epochs := slices.Clone(t.Vanished)
	for id := range c.history.replicas { // order: sorted below
		if id.Node == t.Node && id.Epoch <= t.Before && prunes(t, id) {
			epochs = append(epochs, id.Epoch)
		}
	}
	slices.Sort(epochs)
	return slices.Compact(epochs)
}

// prunes reports whether t prunes a replica.
func prunes(t *message.Retirement, id clock.Replica) bool {
	if t.Node != id.Node {
		return false
	}
	inPrunedRange := id.Epoch <= t.Before && !slices.Contains(t.Kept, id.Epoch)
	return inPrunedRange || slices.Contains(t.Vanished, id.Epoch)
}

// pruningIn returns the record of an epoch that t prunes.
func pruningIn(t *message.Retirement, epoch uint64) message.Pruning {
	if i := slices.IndexFunc(t.Prunings, func(p message.Pruning) bool { return p.Epoch == epoch }); i >= 0 {
		return t.Prunings[i]
	}
	return message.Pruning{Epoch: epoch, Turn: message.Sealed}
}

// prunedVersion returns the version at which a node has pruned a replica, given its record p of that.
// It checks the pruning if it is new to the node (I17).
//
// A sealed record may lack the version, or have an outdated one, so the checker supplies its own.
//
// A replica may be pruned at several versions, each of which some node must have decided on. It was
// then revived in between, or all nodes that knew of the pruning lost it. Sealing a pruning for any
// but the reasons in gossip/design/tombstone-gc.md violates I17. See TestExceptionsHideNoDefect.
func (c *checker) prunedVersion(n *Node, id clock.Replica, p message.Pruning) clock.Version {
	w := &n.observed
	own := w.vector.Version(id)
	_, known := w.pruned.records[id]
	told := w.incoming != nil && slices.ContainsFunc(w.incoming.Retired, func(t message.Retirement) bool { return prunes(&t, id) })
	decidedHere := !known && !told && own > 0
	if c.prunings[id] == nil || decidedHere {
		c.checkPruned(n, id, own)
	}
	decided := c.prunings[id].versions
	version := p.Version
	if version > 0 && !slices.Contains(decided, version) {
		_ = c.sim.violate("I17", n, "recorded that %v was pruned at version %d, but it was pruned at %v", id, version, decided)
	}
	if p.Turn == message.Sealed {
		version = max(version, decided[len(decided)-1], w.pruned.versions.Version(id))
	}
	if isNew := !known || p.Version > own; !isNew || !n.engine.Clean() {
		return version
	}
	retains := slices.ContainsFunc(n.engine.Spaces(), func(s engine.SpaceStatus) bool { return s.Updates > 0 })
	ahead := own > version && !c.isTruncated(n, id)
	behind := own > 0 && own < version && retains
	if ahead || behind {
		_ = c.sim.violate("I17", n, "is clean after pruning %v at version %d, but another node pruned it at version %d", id, own, version)
	}
	return version
}

// checkPruned records that a node has decided to prune a replica at the given version, and checks that
// no live member retains a live update of it (I17).
//
// A member may retain a value that is dead. It has that value as a late write or through a
// forgotten delete, and drops it at its next resync. See TestChecksDetectViolations and
// TestOnlyLateDeleteExcusesPruning.
func (c *checker) checkPruned(n *Node, id clock.Replica, version clock.Version) {
	if c.prunings[id] == nil {
		c.prunings[id] = new(pruning)
	}
	record := c.prunings[id]
	if k := len(record.versions); k > 0 && record.versions[k-1] == version {
		return // several members reach the same decision
	}
	record.versions, record.majority = append(record.versions, version), c.majorityVersion(id)
	c.decisions++
	for _, p := range c.sim.nodes {
		if p == n || p.engine.IsVanished(id) || !c.sim.isAlive(n, p) {
			continue
		}
		if !c.hasHeard(n, p) || p.observed.vector.Version(id) > version {
			c.sim.counts.add(countExcusedNotAgreed, 1)
			continue // p has not agreed, or has received more since; it will resync or revive the replica
		}
		for _, probe := range p.observed.probes { // order: any match will do
			for r := range probe.retained.records { // order: any match will do
				switch {
				case r.Replica != id || r.Collectable():
				case c.knowsSuperseder(n, probe.Model, r), c.hasLateDelete(n, probe.Model, r):
					c.sim.counts.add(countExcusedSuperseded, 1)
				default:
					_ = c.sim.violate("I17", n, "pruned %v, but %s retains %s", id, p.name, describe(&r.Update))
					return
				}
			}
		}
	}
}

// knowsSuperseder reports whether a node's vector covers an update that supersedes e and was not withdrawn.
func (c *checker) knowsSuperseder(n *Node, m model.Model, e *record) bool {
	return slices.ContainsFunc(c.history.writesTo(e), func(w *record) bool {
		return !w.withdrawn && n.observed.vector.Covers(w.Dot) && m.Supersedes(&w.Update, &e.Update)
	})
}

// hasLateDelete reports whether e was deleted by a tombstone that was then withdrawn because the pruning of its
// replica is sealed. Such a delete stays in effect, and spreads by resyncs, so the node need not have seen it.
func (c *checker) hasLateDelete(n *Node, m model.Model, e *record) bool {
	return slices.ContainsFunc(c.history.writesTo(e), func(t *record) bool {
		isLate := t.withdrawn && n.observed.pruned.isSealed(t.Replica) && !c.retracted[t.Replica]
		return isLate && t.IsTombstone() && m.Supersedes(&t.Update, &e.Update)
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
	return slices.ContainsFunc(n.engine.Retired(), func(t message.Retirement) bool {
		return t.Node == id.Node && id.Epoch <= t.Gone
	})
}

// isTruncated reports whether a node knows that a replica was retired, and has none of its updates
// after the final version.
func (c *checker) isTruncated(n *Node, id clock.Replica) bool {
	return slices.ContainsFunc(n.engine.Retired(), func(t message.Retirement) bool {
		return t.Node == id.Node && t.Gone == id.Epoch && n.engine.Vector().Version(id) <= t.Final
	})
}
