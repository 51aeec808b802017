package sim

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// checkGrowth compares a vector with what it was: it grows (I1), but for what is taken away with
// the life that wrote it.
func (c *checker) checkGrowth(n *Node, before priorState) {
	now := n.observed.vector
	if contains(now, before.vector) {
		return
	}
	self := clock.Replica{Node: n.name, Epoch: before.epoch}
	for r, version := range before.vector.All() {
		switch {
		case now.Version(r) >= version:
		case r == self && before.epoch != n.observed.epoch, c.isTruncated(n, r), n.engine.IsVanished(r) && !n.engine.Clean(): // the last knew what came late
			c.markWithdrawn(r, now.Version(r), version)
			n.observed.withdrawn.Merge(before.vector)
		default:
			_ = c.sim.violate("I1", n, "the vector went from %v to %v", before.vector, now)
			return
		}
	}
}

// markWithdrawn notes that a node has taken away what a replica wrote from one version, exclusive, to
// another: what that superseded may be gone everywhere.
func (c *checker) markWithdrawn(id clock.Replica, from, through clock.Version) {
	for _, r := range c.history.replica(id).between(nil, from, through) {
		r.withdrawn = true
	}
}

// checkBatches looks for the batches behind every move of a vector (I8), and
// counts closed holes among them.
func (c *checker) checkBatches(n *Node, before priorState, batches []engine.Batch) {
	for r, version := range n.observed.vector.All() {
		old := before.vector.Version(r)
		own := r.Node == n.name && r.Epoch >= before.epoch // it may write, and then begin another life, at once
		if version <= old || r == n.engine.Self() || own || n.engine.IsVanished(r) {
			continue
		}
		i := slices.IndexFunc(batches, func(b engine.Batch) bool {
			return b.Replica == r && b.From <= old && old < b.Through && version <= b.Through
		})
		if i < 0 {
			_ = c.sim.violate("I8", n, "%v went from %d to %d without a batch that starts there", r, old, version)
			return
		}
		b := &batches[i]
		c.sim.counts.addIf(countClosedHole, b.Closed && clock.Version(len(b.Updates)) < b.Through-b.From)
	}
}

// original returns the update of a node's earlier epoch that it issues anew as u.
func (c *checker) original(n *Node, u *model.Update) *record {
	var found *record
	for _, r := range c.history.replica(clock.Replica{Node: n.name, Epoch: n.observed.epoch}).written { // order: the last version is taken
		if r.Space == u.Space && r.Kind == u.Kind && bytes.Equal(r.Key, u.Key) && bytes.Equal(r.Value, u.Value) && (found == nil || found.Version < r.Version) {
			found = r
		}
	}
	return found
}

// checkTime compares the time of a write with those of all that its writer knew, whether it
// has seen them or not: it is later. The latest of each replica is its last.
//
// What is issued again because of its time is not compared with what is, too: this node's own, and
// what is far ahead. Nor is anything with a replica that had vanished before its writer knew all of
// it: that clock may have been too far ahead to be believed.
func (c *checker) checkTime(n *Node, r *record, reissued bool) {
	latestValid := clock.TimestampOf(c.sim.Now().Add(cmp.Or(c.sim.cfg.Engine.MaxDrift, 10*time.Minute)))
	clocksDiffer := c.sim.cfg.Engine.MaxDrift > 0 || c.sim.clocksSet // clocks, by more than is believed
	for id, version := range r.writerVector.All() {
		known := c.history.replica(id).written[version]
		switch {
		case known == nil, id == r.Replica, known.Time < r.Time:
		case reissued && (id.Node == r.Replica.Node || known.Time > latestValid), clocksDiffer && n.observed.prunedEarly[id]:
			c.sim.counts.add(countExcusedClock, 1)
		default:
			_ = c.sim.violate("HLC", n, "%s is not after %s, which its writer knew", describe(&r.Update), describe(&known.Update))
			return
		}
	}
}

// checkDeps looks for what an update builds on: it is known before. What was written in a life that
// is over may have gone with that. If its replica has waited for a Timeout, the update is taken without.
func (c *checker) checkDeps(n *Node, u *model.Update) {
	w := &n.observed
	if w.vector.Covers(u.Dot) {
		return // it was taken before
	}
	wait, waits := w.depWaits[u.Replica]
	waited := waits && n.Clock().Sub(wait.since) >= n.timeout
	v := c.knownVector(n)
	for _, d := range u.Deps.All() {
		switch {
		case v.Covers(d):
		case c.isTruncated(n, d.Replica), waited && c.isRetired(n, d.Replica):
			c.sim.counts.add(countExcusedDeps, 1)
		default:
			_ = c.sim.violate("Deps", n, "%s came before %v, on which it builds, at %v", describe(u), d, v)
		}
	}
}

// depWait is a replica's, of which the next update builds on one that is missing.
type depWait struct {
	after clock.Version // the last one that is known of the replica
	since time.Time     // by the clock of the node that waits
}

// recordDepWaits notes which replicas wait after a message. A later update may take the place of the one
// that waited first: that does not wait anew.
func (c *checker) recordDepWaits(n *Node, batches []engine.Batch) {
	for i := range batches {
		id := batches[i].Replica
		reach := n.engine.Reach(n.Clock(), id)
		if reach.Awaited == (clock.Dot{}) {
			delete(n.observed.depWaits, id)
		} else if before, ok := n.observed.depWaits[id]; !ok || before.after != reach.Version {
			n.observed.depWaits[id] = depWait{reach.Version, n.Clock()}
		}
	}
}

// assembleParts returns the batches of all parts of a message that have come.
func (c *checker) assembleParts(n *Node, m *engine.Message) []engine.Batch {
	parts := n.observed.parts
	key := multipartKey{m.From, m.Kind, m.Exchange}
	a := parts[key]
	if a == nil {
		a = &multipart{}
		parts[key] = a
		if len(parts)%64 == 0 {
			for k, old := range parts { // order: each is judged alone
				if old != a && c.sim.now-old.lastArrival > exchangeTTL {
					delete(parts, k)
				}
			}
		}
	}
	a.lastArrival = c.sim.now
	a.batches = append(a.batches, m.Batches...)
	return a.batches
}

// checkHorizon compares the horizon with what the sender of an open hole knew when
// it encoded it (I5). A sender that is not clean may have heard of updates that came after all others
// had let their life vanish: nobody waits for those.
func (c *checker) checkHorizon(n *Node, p *packet, m *engine.Message) {
	if p.sender == nil {
		return
	}
	h := c.withPruned(n, n.engine.Horizon())
	for _, sent := range []clock.Vector{p.sender.vector, p.sender.horizon} {
		for id, version := range sent.All() {
			switch {
			case h.Version(id) >= version:
			case p.sender.dirty && n.engine.IsVanished(id):
				c.sim.counts.add(countExcusedHorizon, 1)
			default:
				_ = c.sim.violate("I5", n, "it applied an open hole from %v; its horizon is %v, the sender's vector was %v, its horizon %v",
					m.From, h, p.sender.vector, p.sender.horizon)
				return
			}
		}
	}
}

// advertisedHorizon returns the horizon as a node's messages tell it: without what has vanished there.
func (n *Node) advertisedHorizon() clock.Vector {
	var entries []clock.Entry
	for id, version := range n.engine.Horizon().All() {
		if n.engine.IsVanished(id) {
			n.sim.counts.add(countExcusedHorizon, 1)
		} else {
			entries = append(entries, clock.Entry{Replica: id, Version: version})
		}
	}
	return clock.NewVector(entries)
}

// checkRepeated looks at a message whose batches are all known: it changes
// nothing (I13).
func (c *checker) checkRepeated(n *Node, before priorState, m *engine.Message) {
	if m.Kind == engine.Repair || m.Digest.Parts > 1 || len(m.Retired) > 0 || before.epoch != n.observed.epoch {
		return
	}
	for i := range m.Batches {
		if b := &m.Batches[i]; b.Through > before.vector.Version(b.Replica) {
			return
		}
	}
	_ = c.sim.violate("I13", n, "a %v from %v that brings nothing new changed something: vector %v, before %v", m.Kind, m.From, n.observed.vector, before.vector)
}

// senderState returns what a node knows when it sends m to a peer, to judge an open
// hole in it by.
func (c *checker) senderState(n *Node, to string, m *engine.Message) *senderState {
	w := &n.observed
	if w.sender == nil {
		w.sender = &senderState{vector: n.engine.Vector()}
	}
	if m.From != n.engine.Self() {
		return nil // it was made before a new life began, in the same step
	}
	k := w.sender
	if !n.clean {
		k = &senderState{vector: w.sender.vector, dirty: true, horizon: n.advertisedHorizon()}
	}
	key := snapshotKey{m.From.Epoch, to, m.Exchange}
	switch {
	case m.Kind == engine.Ack && m.Cleaning:
		c.expireSnapshots(w)
		snapshot := *k
		snapshot.lastUsed = c.sim.now
		w.snapshots[key] = &snapshot
	case m.Kind == engine.Push && len(w.snapshots) > 0:
		if snapshot := w.snapshots[key]; snapshot != nil {
			snapshot.lastUsed = c.sim.now
			return snapshot // it speaks for then
		}
	}
	return k
}

// expireSnapshots drops cleaning exchanges that are over.
func (c *checker) expireSnapshots(w *observation) {
	for key, k := range w.snapshots { // order: each is judged alone
		if c.sim.now-k.lastUsed > exchangeTTL {
			delete(w.snapshots, key)
		}
	}
}

// checkSize compares a message's size with its channel's limit (I11), and counts
// digests that hold a replica back.
func (c *checker) checkSize(n *Node, p *packet, m *engine.Message) {
	c.sim.counts.addIf(countHeld, slices.ContainsFunc(m.Digest.Entries, func(d engine.DigestEntry) bool { return d.Held }))
	size := len(p.bytes)
	if n.encoder == nil {
		size = n.codec.Size(m)
	}
	limit, channel := n.maxDatagram, "datagram"
	if p.stream {
		limit, channel = n.maxStream, "stream message"
	}
	if size > limit {
		_ = c.sim.violate("I11", n, "a %v of %d bytes as a %s, at most %d", m.Kind, size, channel, limit)
	}
}

// checkLive compares a horizon with what it was before a live message came: it is not
// raised above what is known.
func (c *checker) checkLive(n *Node, before clock.Vector) {
	known := c.knownVector(n)
	for r, version := range n.engine.Horizon().All() {
		if version > known.Version(r) && version > before.Version(r) && n.observed.epoch == n.engine.Self().Epoch {
			_ = c.sim.violate("I16", n, "a live message raised the horizon of %v to %d, above what is known", r, version)
			return
		}
	}
}
