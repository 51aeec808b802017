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
func (c *checker) checkGrowth(n *Node, before glance) {
	now := n.watch.vector
	if contains(now, before.vector) {
		return
	}
	self := clock.Replica{Node: n.name, Epoch: before.epoch}
	for r, version := range before.vector.All() {
		switch {
		case now.Version(r) >= version:
		case r == self && before.epoch != n.watch.epoch, c.isCut(n, r), n.engine.IsVanished(r) && !n.engine.Clean(): // the last knew what came late
			c.takeAway(r, now.Version(r), version)
			n.watch.cut.Merge(before.vector)
		default:
			_ = c.sim.violate("I1", n, "the vector went from %v to %v", before.vector, now)
			return
		}
	}
}

// takeAway notes that a node has taken away what a replica wrote from one version, exclusive, to
// another: what that superseded may be gone everywhere.
func (c *checker) takeAway(id clock.Replica, from, through clock.Version) {
	for _, r := range c.history.author(id).between(nil, from, through) {
		r.taken = true
	}
}

// checkBatches looks for the batches behind every move of a vector (I8), and
// counts closed holes among them.
func (c *checker) checkBatches(n *Node, before glance, batches []engine.Batch) {
	for r, version := range n.watch.vector.All() {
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
		c.sim.counts.when(countClosedHole, b.Closed && clock.Version(len(b.Updates)) < b.Through-b.From)
	}
}

// original returns the update of a node's earlier epoch that it issues anew as u.
func (c *checker) original(n *Node, u *model.Update) *record {
	var found *record
	for _, r := range c.history.author(clock.Replica{Node: n.name, Epoch: n.watch.epoch}).written { // order: the last version is taken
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
func (c *checker) checkTime(n *Node, r *record, again bool) {
	right := clock.TimestampOf(c.sim.Now().Add(cmp.Or(c.sim.cfg.Engine.MaxDrift, 10*time.Minute)))
	differ := c.sim.cfg.Engine.MaxDrift > 0 || c.sim.clocksSet // clocks, by more than is believed
	for id, version := range r.saw.All() {
		known := c.history.author(id).written[version]
		switch {
		case known == nil, id == r.Replica, known.Time < r.Time:
		case again && (id.Node == r.Replica.Node || known.Time > right), differ && n.watch.unseen[id]:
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
	w := &n.watch
	if w.vector.Covers(u.Dot) {
		return // it was taken before
	}
	wait, waits := w.waits[u.Replica]
	waited := waits && n.Clock().Sub(wait.since) >= n.timeout
	v := c.known(n)
	for _, d := range u.Deps.All() {
		switch {
		case v.Covers(d):
		case c.isCut(n, d.Replica), waited && c.isOver(n, d.Replica):
			c.sim.counts.add(countExcusedDeps, 1)
		default:
			_ = c.sim.violate("Deps", n, "%s came before %v, on which it builds, at %v", describe(u), d, v)
		}
	}
}

// wait is a replica's, of which the next update builds on one that is missing.
type wait struct {
	after clock.Version // the last one that is known of the replica
	since time.Time     // by the clock of the node that waits
}

// noteWaits notes which replicas wait after a message. A later update may take the place of the one
// that waited first: that does not wait anew.
func (c *checker) noteWaits(n *Node, batches []engine.Batch) {
	for i := range batches {
		id := batches[i].Replica
		reach := n.engine.Reach(n.Clock(), id)
		if reach.Awaited == (clock.Dot{}) {
			delete(n.watch.waits, id)
		} else if before, ok := n.watch.waits[id]; !ok || before.after != reach.Version {
			n.watch.waits[id] = wait{reach.Version, n.Clock()}
		}
	}
}

// collect returns the batches of all parts of a message that have come.
func (c *checker) collect(n *Node, m *engine.Message) []engine.Batch {
	parts := n.watch.parts
	key := partKey{m.From, m.Kind, m.Exchange}
	a := parts[key]
	if a == nil {
		a = &arrived{}
		parts[key] = a
		if len(parts)%64 == 0 {
			for k, old := range parts { // order: each is judged alone
				if old != a && c.sim.now-old.last > forgetAfter {
					delete(parts, k)
				}
			}
		}
	}
	a.last = c.sim.now
	a.batches = append(a.batches, m.Batches...)
	return a.batches
}

// checkHorizon compares the horizon with what the sender of an open hole knew when
// it encoded it (I5). A sender that is not clean may have heard of updates that came after all others
// had let their life vanish: nobody waits for those.
func (c *checker) checkHorizon(n *Node, p *packet, m *engine.Message) {
	if p.knew == nil {
		return
	}
	h := c.withVanished(n, n.engine.Horizon())
	for _, knew := range []clock.Vector{p.knew.vector, p.knew.horizon} {
		for id, version := range knew.All() {
			switch {
			case h.Version(id) >= version:
			case p.knew.dirty && n.engine.IsVanished(id):
				c.sim.counts.add(countExcusedHorizon, 1)
			default:
				_ = c.sim.violate("I5", n, "it applied an open hole from %v; its horizon is %v, the sender's vector was %v, its horizon %v",
					m.From, h, p.knew.vector, p.knew.horizon)
				return
			}
		}
	}
}

// toldHorizon returns the horizon as a node's messages tell it: without what has vanished there.
func (n *Node) toldHorizon() clock.Vector {
	var told []clock.Entry
	for id, version := range n.engine.Horizon().All() {
		if n.engine.IsVanished(id) {
			n.sim.counts.add(countExcusedHorizon, 1)
		} else {
			told = append(told, clock.Entry{Replica: id, Version: version})
		}
	}
	return clock.NewVector(told)
}

// checkRepeated looks at a message whose batches are all known: it changes
// nothing (I13).
func (c *checker) checkRepeated(n *Node, before glance, m *engine.Message) {
	if m.Kind == engine.Repair || m.Digest.Parts > 1 || len(m.Retired) > 0 || before.epoch != n.watch.epoch {
		return
	}
	for i := range m.Batches {
		if b := &m.Batches[i]; b.Through > before.vector.Version(b.Replica) {
			return
		}
	}
	_ = c.sim.violate("I13", n, "a %v from %v that brings nothing new changed something: vector %v, before %v", m.Kind, m.From, n.watch.vector, before.vector)
}

// knowledge returns what a node knows when it sends m to a peer, to judge an open
// hole in it by.
func (c *checker) knowledge(n *Node, to string, m *engine.Message) *knowledge {
	w := &n.watch
	if w.knew == nil {
		w.knew = &knowledge{vector: n.engine.Vector()}
	}
	if m.From != n.engine.Self() {
		return nil // it was made before a new life began, in the same step
	}
	k := w.knew
	if !n.clean {
		k = &knowledge{vector: w.knew.vector, dirty: true, horizon: n.toldHorizon()}
	}
	key := servedKey{m.From.Epoch, to, m.Exchange}
	switch {
	case m.Kind == engine.Ack && m.Cleaning:
		c.forgetServed(w)
		taken := *k
		taken.used = c.sim.now
		w.served[key] = &taken
	case m.Kind == engine.Push && len(w.served) > 0:
		if taken := w.served[key]; taken != nil {
			taken.used = c.sim.now
			return taken // it speaks for then
		}
	}
	return k
}

// forgetServed drops cleaning exchanges that are over.
func (c *checker) forgetServed(w *watch) {
	for key, k := range w.served { // order: each is judged alone
		if c.sim.now-k.used > forgetAfter {
			delete(w.served, key)
		}
	}
}

// checkSize compares a message's size with its channel's limit (I11), and counts
// digests that hold a replica back.
func (c *checker) checkSize(n *Node, p *packet, m *engine.Message) {
	c.sim.counts.when(countHeld, slices.ContainsFunc(m.Digest.Entries, func(d engine.DigestEntry) bool { return d.Held }))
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
	known := c.known(n)
	for r, version := range n.engine.Horizon().All() {
		if version > known.Version(r) && version > before.Version(r) && n.watch.epoch == n.engine.Self().Epoch {
			_ = c.sim.violate("I16", n, "a live message raised the horizon of %v to %d, above what is known", r, version)
			return
		}
	}
}
