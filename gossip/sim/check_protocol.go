package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// checkGrowth checks that a node's vector has not decreased, except by withdrawing updates of an
// incarnation that has ended (I1).
func (c *checker) checkGrowth(n *Node, before priorState) {
	now := n.observed.vector
	if contains(now, before.vector) {
		return
	}
	self := clock.Replica{Node: n.name, Epoch: before.epoch}
	for r, version := range before.vector.All() {
		switch {
		case now.Version(r) >= version:
		case r == self && before.epoch != n.observed.epoch, c.isTruncated(n, r), n.observed.pruned.isSealed(r) && !n.engine.Clean():
			c.markWithdrawn(r, now.Version(r), version)
			n.observed.withdrawn.Merge(before.vector)
		default:
			_ = c.sim.violate("I1", n, "the vector decreased from %v to %v", before.vector, now)
			return
		}
	}
}

// markWithdrawn marks a replica's updates with from < version ≤ through as withdrawn. The updates
// that they superseded may be gone from every node.
func (c *checker) markWithdrawn(id clock.Replica, from, through clock.Version) {
	for _, r := range c.history.replica(id).between(nil, from, through) {
		r.withdrawn = true
	}
}

// checkBatches checks that a batch accounts for every advance of a node's vector (I8). It also
// counts the batches with closed holes.
func (c *checker) checkBatches(n *Node, before priorState, batches []message.Batch) {
	for r, version := range n.observed.vector.All() {
		old := before.vector.Version(r)
		own := r.Node == n.name && r.Epoch >= before.epoch // one event may both write and start a new incarnation
		if version <= old || r == n.engine.Self() || own || n.engine.IsVanished(r) {
			continue
		}
		i := slices.IndexFunc(batches, func(b message.Batch) bool {
			return b.Replica == r && b.From <= old && old < b.Through && version <= b.Through
		})
		if i < 0 {
			_ = c.sim.violate("I8", n, "the version of %v advanced from %d to %d, but no batch covers that range", r, old, version)
			return
		}
		b := &batches[i]
		c.sim.counts.addIf(countClosedHole, b.Closed && clock.Version(len(b.Updates)) < b.Through-b.From)
	}
}

// checkWrite checks the timestamp of an update that the checker sees for the first time, on the node n.
// That is its writer, unless it was handed off, or was reissued by a node without a model.
func (c *checker) checkWrite(n *Node, r *record) {
	isOwn := r.Replica == n.engine.Self() && !n.observed.vector.Covers(r.Dot)
	o := c.original(n, r)
	keepsTimeInNewEpoch := o != nil && r.Replica.Epoch != n.observed.epoch && r.Time <= o.Time
	r.isReissue = o != nil && (!c.sim.writing || keepsTimeInNewEpoch)
	if r.isReissue {
		c.checkReissue(n, r, o)
	}
	if !isOwn {
		return
	}
	r.writerVector = n.observed.vector
	if r.isReissue {
		r.writerVector = o.writerVector
	}
	c.checkTime(n, r, r.isReissue)
}

// original returns the update that r, first seen on n, may reissue, or nil. That is the one with the same timestamp, or else
// the most recently written one with the same content. Timestamps don't tell which that is, because an earlier
// incarnation's clock may have been ahead. A write of the incarnation that n has just ended is more recent than any other,
// even if the checker sees the handoff of a replaced process later.
func (c *checker) original(n *Node, r *record) (found *record) {
	ended := clock.Replica{Node: n.name, Epoch: n.observed.epoch}
	for _, o := range c.history.writesTo(r) {
		if !r.isCopyOf(o) {
			continue
		}
		if o.Time == r.Time {
			return o
		}
		if found == nil || found.Replica != ended || o.Replica == ended {
			found = o
		}
	}
	return found
}

// checkReissue checks that r has the timestamp of the update o that it reissues, and so keeps its place in
// the order (I20). A timestamp that was ahead of the true time may be corrected to an earlier one.
func (c *checker) checkReissue(n *Node, r, o *record) {
	c.sim.counts.add(countReissue, 1)
	switch {
	case r.Time == o.Time:
	case r.Time < o.Time && c.sim.counts[countSkew] > 0:
		c.sim.counts.add(countExcusedCorrected, 1)
	default:
		_ = c.sim.violate("I20", n, "%s reissues %s with another timestamp", describe(&r.Update), describe(&o.Update))
	}
}

// checkTime checks that a write's timestamp is later than that of every update that the writer's
// vector covers, whether or not the writer received it (HLC). It is enough to compare with the last
// update of each replica.
//
// There are two exceptions. A reissued update has a corrected timestamp, so it need not follow the
// node's own earlier updates or timestamps that are far ahead. And no write need follow a replica
// that the writer pruned before it had all of its updates, because the writer may have rejected
// that replica's clock.
func (c *checker) checkTime(n *Node, r *record, reissued bool) {
	latestValid := clock.TimestampOf(c.sim.Now().Add(cmp.Or(c.sim.cfg.Engine.MaxDrift, 10*time.Minute)))
	clocksDiffer := c.sim.cfg.Engine.MaxDrift > 0 || c.sim.clocksSet // clocks may differ by more than the engines accept
	for id, version := range r.writerVector.All() {
		known := c.history.replica(id).written[version]
		switch {
		case known == nil, id == r.Replica, known.Time < r.Time:
		case reissued && (id.Node == r.Replica.Node || known.Time > latestValid), clocksDiffer && n.observed.pruned.early[id]:
			c.sim.counts.add(countExcusedClock, 1)
		default:
			_ = c.sim.violate("HLC", n, "%s is not later than %s, which its writer's vector covered", describe(&r.Update), describe(&known.Update))
			return
		}
	}
}

// checkDeps checks that a node has an update's dependencies before it applies the update (Deps). A
// dependency from a retired or pruned incarnation may be lost, so the node may proceed without it after
// waiting for Timeout. It need not wait if the pruning is sealed, because it will never accept the dependency.
// Nor does it wait again when it reissues an update, because it has already applied the original.
func (c *checker) checkDeps(n *Node, u *model.Update, isReissuing bool) {
	w := &n.observed
	if w.vector.Covers(u.Dot) {
		return // already applied
	}
	wait, waits := w.depWaits[u.Replica]
	waited := waits && n.Clock().Sub(wait.since) >= n.timeout
	v := c.knownVector(n)
	for _, d := range u.Deps.All() {
		turn, isPruned := w.pruned.records[d.Replica]
		isSealed := isPruned && turn == message.Sealed
		hasEnded := isPruned || c.isRetired(n, d.Replica)
		switch {
		case v.Covers(d):
		case c.isTruncated(n, d.Replica), isSealed, (waited || isReissuing) && hasEnded:
			c.sim.counts.add(countExcusedDeps, 1)
		default:
			_ = c.sim.violate("Deps", n, "applied %s before its dependency %v (vector %v)", describe(u), d, v)
		}
	}
}

// depWait records that a replica's next update is waiting for a missing dependency.
type depWait struct {
	after clock.Version // the replica's last applied version
	since time.Time     // by the waiting node's clock
}

// recordDepWaits records which replicas are waiting for a dependency after a message. If a later
// update replaces the one that was waiting, the wait does not restart.
func (c *checker) recordDepWaits(n *Node, batches []message.Batch) {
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

// assembleParts returns the batches of all the parts of m received so far.
func (c *checker) assembleParts(n *Node, m *message.Message) []message.Batch {
	parts := n.observed.parts
	key := multipartKey{m.From, m.Kind, m.Exchange}
	a := parts[key]
	if a == nil {
		a = &multipart{}
		parts[key] = a
		if len(parts)%64 == 0 {
			for k, old := range parts { // order: entries expire independently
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

// checkHorizon checks that, after a node has applied an open hole, its horizon covers the sender's
// vector and horizon at the time of sending (I5). A dirty sender may have heard of updates that
// arrived after the other nodes had pruned their replica. No node waits for those.
func (c *checker) checkHorizon(n *Node, p *packet, m *message.Message) {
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
				_ = c.sim.violate("I5", n, "applied an open hole from %v, but the horizon %v does not cover the sender's vector %v and horizon %v",
					m.From, h, p.sender.vector, p.sender.horizon)
				return
			}
		}
	}
}

// advertisedHorizon returns the horizon that a node's messages carry, which omits pruned replicas.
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

// checkRepeated is called when a message has changed a node. It reports a violation if the message
// contained nothing new (I13).
func (c *checker) checkRepeated(n *Node, before priorState, m *message.Message) {
	if m.Kind == message.Repair || m.Digest.Parts > 1 || len(m.Retired) > 0 || before.epoch != n.observed.epoch {
		return
	}
	for i := range m.Batches {
		if b := &m.Batches[i]; b.Through > before.vector.Version(b.Replica) {
			return
		}
	}
	_ = c.sim.violate("I13", n, "a %v from %v contained nothing new, but changed the node (vector %v, previously %v)", m.Kind, m.From, n.observed.vector, before.vector)
}

// senderState returns the state of n as it sends m, for checkHorizon. It returns nil if the state
// is no longer available.
func (c *checker) senderState(n *Node, to string, m *message.Message) *senderState {
	w := &n.observed
	if w.sender == nil {
		w.sender = &senderState{vector: n.engine.Vector()}
	}
	if m.From != n.engine.Self() {
		return nil // m was built by the previous incarnation, in the same event
	}
	k := w.sender
	if !n.clean {
		k = &senderState{vector: w.sender.vector, dirty: true, horizon: n.advertisedHorizon()}
	}
	key := snapshotKey{m.From.Epoch, to, m.Exchange}
	switch {
	case m.Kind == message.Ack && m.Cleaning:
		c.expireSnapshots(w)
		snapshot := *k
		snapshot.lastUsed = c.sim.now
		w.snapshots[key] = &snapshot
	case m.Kind == message.Push && len(w.snapshots) > 0:
		if snapshot := w.snapshots[key]; snapshot != nil {
			snapshot.lastUsed = c.sim.now
			return snapshot // a snapshot reflects the state at the time of its ACK
		}
	}
	return k
}

// expireSnapshots drops the sender states of resync exchanges that are idle.
func (c *checker) expireSnapshots(w *observation) {
	for key, k := range w.snapshots { // order: entries expire independently
		if c.sim.now-k.lastUsed > exchangeTTL {
			delete(w.snapshots, key)
		}
	}
}

// checkSize checks that a message fits its channel (I11). It also counts the digests that hold a
// replica back.
func (c *checker) checkSize(n *Node, p *packet, m *message.Message) {
	c.sim.counts.addIf(countHeld, slices.ContainsFunc(m.Digest.Entries, func(d message.DigestEntry) bool { return d.Held }))
	size := len(p.bytes)
	if n.encoder == nil {
		size = n.codec.Size(m)
	}
	limit, channel := n.maxDatagram, "datagram"
	if p.stream {
		limit, channel = n.maxStream, "stream message"
	}
	if size > limit {
		_ = c.sim.violate("I11", n, "sent a %v of %d bytes as a %s, but the limit is %d", m.Kind, size, channel, limit)
	}
}

// checkLive checks that a LIVE message has not raised a node's horizon above its vector (I16).
// before is the horizon before the message.
func (c *checker) checkLive(n *Node, before clock.Vector) {
	known := c.knownVector(n)
	for r, version := range n.engine.Horizon().All() {
		if version > known.Version(r) && version > before.Version(r) && n.observed.epoch == n.engine.Self().Epoch {
			_ = c.sim.violate("I16", n, "a live message raised the horizon of %v to %d, which is above the vector", r, version)
			return
		}
	}
}
