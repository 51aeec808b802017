package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// firstSync is how a node that has just started gets what its peers have.
type firstSync struct {
	since   time.Time // when it began
	covered time.Time // since when this node knows everything, and is not clean; zero: it does not, or is
}

// goal is what a peer knew when a node that had just started first heard from it.
type goal struct {
	epoch uint64        // of the life of the peer that has shown its digest; 0: none has
	left  []DigestEntry // what this node lacked of that digest, from the first entry on that it still does
}

// Await begins the initial sync of a node that has just started. The goal is to get everything held
// by the peers that are alive now, excluding upstreams. [Engine.Synced] reports when the sync is
// complete.
func (e *peering) Await(now time.Time) {
	e.firstSync = firstSync{since: now}
	for _, p := range e.living {
		if !p.isLeader() {
			p.goal = &goal{}
			e.silent.add(p)
		}
	}
}

// Synced reports whether the initial sync is complete: this node is clean, and has everything that
// each peer of [Engine.Await] had when it was first heard from. Synced does not wait:
//
//   - for peers that have since failed or left, or that stay silent for Config.JoinTimeout after
//     Await;
//   - for updates that this node cannot accept, because their timestamps are too far ahead or a
//     limit has been reached;
//   - for rejected updates (see [Engine.Refused]), once JoinTimeout has passed since Await;
//   - to become clean, once JoinTimeout has passed since it received everything, because its peers
//     may not be clean either.
//
// If ok is false but may become true through the passage of time alone, due is that time. Synced
// modifies the engine, so it must not run concurrently with readers.
func (e *peering) Synced(now time.Time) (ok bool, due time.Time) {
	for _, p := range e.ahead {
		if p.state == PeerAlive && !e.reaches(now, p.goal) {
			e.firstSync.covered = time.Time{}
			if hasRefused(e, p.goal.left[0].Replica) {
				due = e.firstSync.since.Add(e.cfg.JoinTimeout)
			}
			return false, due
		}
	}
	silent := slices.ContainsFunc(e.silent, func(p *peer) bool { return p.state == PeerAlive })
	if due = e.firstSync.since.Add(e.cfg.JoinTimeout); silent && now.Before(due) {
		return false, due
	}
	if e.Clean() {
		return true, time.Time{}
	}
	if e.firstSync.covered.IsZero() {
		e.firstSync.covered = now
	}
	due = e.firstSync.covered.Add(e.cfg.JoinTimeout)
	return !now.Before(due), due
}

// hearGoal notes what a peer knows whose digest is the first that this node gets of it, or of
// its present life.
func (e *peering) hearGoal(now time.Time, p *peer, m *Message) {
	for _, g := range []*goal{p.goal, p.guest.get().goal} {
		if g == nil || g.epoch == m.From.Epoch || e.isOver(m.From) {
			continue
		}
		if *g = (goal{epoch: m.From.Epoch}); !m.SaysEqual() {
			for d := range differences(e.atHand.vector, e.digest) {
				if d.Version > e.versionOf(d.Replica) {
					g.left = append(g.left, d)
				}
			}
		}
		if g == p.goal {
			e.silent.remove(p)
			e.ahead = slices.DeleteFunc(e.ahead, func(o *peer) bool { return o != p && e.reaches(now, o.goal) })
			e.ahead.add(p)
		}
	}
}

// reaches reports whether this node knows what a peer knew, but for what it cannot take.
func (e *peering) reaches(now time.Time, g *goal) bool {
	for ; len(g.left) > 0; g.left = g.left[1:] {
		d := g.left[0]
		r := e.lookup(d.Replica)
		switch {
		case e.isKnown(clock.Dot(d.Entry)):
		case r == nil && len(e.order) >= e.cfg.MaxReplicas:
		case r != nil && r.wait.get().awaited == clock.Dot{} && e.isHeld(now, r):
		case hasRefused(e, d.Replica) && !now.Before(e.firstSync.since.Add(e.cfg.JoinTimeout)):
		default:
			return false
		}
	}
	g.left = nil
	return true
}

// refusedMost is how many replicas are remembered of which an update was refused. Any number can be made up,
// and what is refused comes again.
const refusedMost = 1024

// Refused tells the engine that the caller removed the update d from a message, for example because
// its signature was invalid.
func (e *peering) Refused(d clock.Dot) {
	if e.refused == nil || len(e.refused) >= refusedMost {
		e.refused = map[clock.Replica]clock.Version{}
	}
	e.refused[d.Replica] = d.Version
}

// hasRefused reports whether an update of a replica was refused, and nobody else has brought it since.
func hasRefused(e *peering, id clock.Replica) bool {
	v, ok := e.refused[id]
	return ok && !e.isKnown(clock.Dot{Replica: id, Version: v})
}
