package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// SetFollower says whether a node follows this one: it only receives updates. It gets what it asks for, and
// new updates at once. Its own updates and reports are ignored, and nobody waits for it.
func (e *linking) SetFollower(name string, here bool) {
	if delete(e.followers, name); here {
		if e.followers == nil {
			e.followers = map[string]bool{}
		}
		e.followers[name] = true
	}
	e.live.stale = true
}

// Follow makes this node follow a guest, its leader: it only receives the leader's updates. The leader does
// not count as a member here. This node also collects what the leader's cluster has collected.
func (e *linking) Follow(now time.Time, name string) {
	p := e.peers[name]
	if p == nil || !p.isGuest() {
		return
	}
	g := p.guest.edit()
	g.leads, g.since, e.live.stale = true, now, true
	e.census.Touch(name)
	e.noteExact(now)
	if l := e.links.To(name); l != nil { // of an earlier stream that went both ways
		l.Mute = true
	}
}

// question returns the part of a follower's message that asks for something; nil: it asks for nothing.
func question(m *Message) *Message {
	q := *m
	q.Batches, q.Reports, q.Retired = nil, nil, nil
	switch m.Kind {
	case Syn, Pull, Receipt, Prune, Graft:
	case Repair:
		step := *m.Repair
		step.Updates, step.Hashes = nil, slices.Clone(step.Hashes)
		for i := range step.Hashes {
			step.Hashes[i].Floor = 0
		}
		q.Repair = &step
	default:
		return nil
	}
	return &q
}

// isAnswer reports whether messages of this kind are accepted from a leader.
func isAnswer(k Kind) bool { return k == Ack || k == Push || k == Live || k == Repair }

// gone says what a leader's cluster has collected.
type gone struct {
	through clock.Timestamp // it has collected all updates that were dead at this time, …
	vector  []DigestEntry   // … among those that it knew
	done    clock.Timestamp // this node has done the same up to this time

	lacker string // who was last found to lack something of vector: this node or a member; "": nobody
	lacked DigestEntry
}

// tellGone returns the report that a follower gets instead of the members' reports: what was collected here.
func (e *membership) tellGone() []Report {
	through := max(e.collected, e.followed)
	if through == 0 {
		return nil
	}
	return []Report{{Member: e.self, Safe: through}}
}

// mostLed is the largest size of membership.led. Beyond it, the node forgets all entries.
const mostLed = 64

// hearVector notes what a peer knows, according to a SYN or an ACK. For a leader it also notes what was
// collected there.
func (e *membership) hearVector(now time.Time, p *peer, m *Message) {
	if e.exact == nil {
		return // this node has never followed anybody
	}
	knew := e.atHand.vector
	if m.SaysEqual() {
		if p.mine == nil || p.mine.id != m.Exchange {
			return
		}
		knew = p.mine.mine
	}
	if p.knew = knew; !p.isLeader() {
		return
	}
	vector := knew.entries()
	if e.led == nil || len(e.led) >= mostLed {
		e.led = map[string][]DigestEntry{}
	}
	if e.isWhole(now, p, knew) {
		e.led[p.name] = vector
	}
	for i := range m.Reports {
		if g := &p.guest.edit().gone; m.Reports[i].Member == m.From && m.Reports[i].Safe > g.done {
			g.through, g.vector, g.lacker = m.Reports[i].Safe, vector, ""
		}
	}
}

// hearRetired notes the retirements that a leader knows of.
func (e *membership) hearRetired(p *peer, all []Retirement) {
	known := &p.guest.edit().retired
	for _, t := range all {
		if known.Len() < e.cfg.MaxReplicas {
			known.Take(e.hasher, t)
		}
	}
}

// retiredSum returns the hash of all retirements that is sent to a peer. For a leader it covers only those that
// the leader itself has sent.
func (e *membership) retiredSum(p *peer) uint64 {
	if p.isLeader() {
		g := p.guest.get()
		return g.retired.Sum()
	}
	return e.retired.Sum()
}

// isCompetent reports whether a peer with this vector can tell which updates are dead here. For that it must
// know everything that was collected here. A leader need not know what was collected while this node was clean.
func (e *membership) isCompetent(now time.Time, p *peer, theirs []DigestEntry) bool {
	return e.floorsBelow(theirs, e.exactFor(p).entries()) && (!p.isLeader() || e.isWhole(now, p, vectorOf(theirs)))
}

// isWhole reports whether a leader with this vector knows everything that it knew earlier. A leader that has
// restarted gets its updates back from its members. If it still lacks some after desperateAfter, this
// node trusts it all the same.
func (e *membership) isWhole(now time.Time, p *peer, vector *vector) bool {
	return e.knows(vector, e.led[p.name]) || now.Sub(p.guest.get().since) >= desperateAfter
}

// knows reports whether vector includes all of what, except for vanished replicas.
func (e *membership) knows(vector *vector, what []DigestEntry) bool {
	return !slices.ContainsFunc(what, func(d DigestEntry) bool {
		return vector.version(d.Replica) < d.Version && !e.IsVanished(d.Replica)
	})
}

// collectFollowed collects what this node's leaders have collected, once this node knows everything that they
// knew. It keeps tombstones that a leader does not know, as they may hide updates that the leader still has.
// It reports whether there is more to do in the next Tick.
func (e *membership) collectFollowed(now time.Time) (more bool) {
	for _, p := range e.guests {
		if p.isLeader() {
			e.noteExact(now)
		}
		g := &p.guest.edit().gone
		if !p.isLeader() || g.through <= g.done || !e.isKnownToAll(now, g) {
			continue
		}
		for n := 0; e.isDue(g.through); n++ {
			if n == collectMost {
				return true
			}
			if item := e.collectable.Pop(); item.Version <= versionOf(g.vector, item.Replica.id) {
				e.collectOne(item, g.through)
			} else {
				e.spared = append(e.spared, item)
			}
		}
		if g.done = g.through; len(e.spared) == 0 {
			e.followed = max(e.followed, g.through)
		}
		e.endSparing()
	}
	e.endSparing() // the leader for which they were spared may have gone
	return false
}

// isKnownToAll reports whether this node and all its members know everything that a leader knew. While the same
// one lacks the same update, it looks no further.
func (e *membership) isKnownToAll(now time.Time, g *gone) bool {
	lacks := func(node string, d DigestEntry) bool {
		if node == e.self.Node {
			return !e.covers([]DigestEntry{d})
		}
		p := e.peers[node]
		return p != nil && e.isMember(now, p) && !e.knows(p.knew, []DigestEntry{d})
	}
	// What distant members know is not known here.
	if !e.Clean() || e.takeView(now).Has(members.Distant) || lacks(g.lacker, g.lacked) {
		return false
	}
	for _, node := range slices.AppendSeq([]string{e.self.Node}, e.peerOrder.names) {
		for _, d := range g.vector {
			if lacks(node, d) {
				g.lacker, g.lacked = node, d
				return false
			}
		}
	}
	return true
}

// endSparing puts the spared updates back among those that wait to be collected.
func (e *membership) endSparing() {
	for _, item := range e.spared {
		e.collectable.Add(item, e.dead)
	}
	e.spared = nil
}

// noteExact remembers what this node knows, if its state is exact at the moment.
func (e *membership) noteExact(now time.Time) {
	if e.Clean() {
		e.exact = e.snapshot(now)
	} else if e.exact == nil {
		e.exact = new(vector)
	}
}

// exactFor returns the vector at which this node's state was last exact, if the peer is a leader. This node
// does not accept updates within that vector again: those that it no longer retains were replaced or deleted
// here, possibly by updates that the leader does not know.
func (e *membership) exactFor(p *peer) *vector {
	if !p.isLeader() {
		return nil
	}
	return e.exact
}

// above returns the part of a sorted list that is above a version.
func above(version clock.Version, all []message.RepairDot) []message.RepairDot {
	i := slices.IndexFunc(all, func(d message.RepairDot) bool { return d.Version > version })
	if i < 0 {
		return nil
	}
	return all[i:]
}
