package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// SetFollower adds the named node as a follower, or removes it if here is false. A follower
// receives the updates that it requests, and new updates immediately. This node ignores the
// follower's own updates and reports, and never waits for it.
func (e *Engine) SetFollower(name string, here bool) {
	if delete(e.crowd.followers, name); here {
		e.crowd.followers[name] = true
	}
	e.live.stale = true
}

// Follow makes this node a follower of the named stream peer (see [Engine.SetGuest]), which becomes
// its upstream. Updates then flow only from the upstream, which does not count as a member. This
// node also collects what the upstream's cluster has collected.
//
// The node accepts nothing from the upstream during its initial sync with its own cluster. Follow
// starts that sync unless [Engine.Await] has been called.
func (e *Engine) Follow(now time.Time, name string) {
	p := e.crowd.peers[name]
	if p == nil || !p.isGuest() {
		return
	}
	e.crowd.setRole(p, upstream)
	e.live.stale = true
	e.state.census.Touch(name)
	e.crowd.forgetKnown(p)
	e.upstreams.follows = true
	if e.firstSync.since.IsZero() {
		e.Await(now)
	}
	if l := e.live.links.To(name); l != nil { // of an earlier stream that went both ways
		l.Mute = true
	}
}

// homeFirst is how long a leader waits for the first synchronisation at most.
const homeFirst = time.Minute

// isHome reports whether this node has the state of its own cluster, as Synced tells. Until then it takes nothing
// from a leader, so that it does not show values that its own members have replaced or deleted.
func (e *Engine) isHome(now time.Time) bool {
	if !e.upstreams.home {
		synced, _ := e.Synced(now)
		e.upstreams.home = synced && !e.IsJoining(now) || now.Sub(e.firstSync.since) >= homeFirst
	}
	return e.upstreams.home
}

// question returns the part of a follower's message that asks for something; nil: it asks for nothing.
func question(m *Message) *Message {
	q := *m
	q.Batches, q.Reports, q.Retired, q.Seats = nil, nil, nil, nil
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
	vector  *target         // … among those that it knew
	done    clock.Timestamp // this node has done the same up to this time

	knowers map[*peer]bool // the members that were heard to know all of vector
}

// tellGone returns the report that a follower gets instead of the members' reports: what was collected here.
func (up *upstreams) tellGone() []Report {
	through := max(up.state.collected, up.followed)
	if through == 0 {
		return nil
	}
	return []Report{{Member: up.state.self, Safe: through}}
}

// hearVector notes what a peer knows, according to a SYN or an ACK.
func (up *upstreams) hearVector(now time.Time, p *peer, m *Message, theirs *vector.Vector) {
	if !up.follows {
		return // this node has never followed anybody
	}
	knew := theirs
	if m.SaysEqual() {
		if p.mine == nil || p.mine.id != m.Exchange {
			return
		}
		knew = p.mine.mine
	}
	if p.isLeader() {
		up.hearLeader(now, p, m, knew)
		return
	}
	for _, leader := range up.crowd.guests {
		if g := &leader.guest.edit().gone; g.through > g.done && p.state != PeerRemoved && up.state.includes(now, knew, g.vector) {
			g.knowers[p] = true
		} else {
			delete(g.knowers, p)
		}
	}
}

// hearLeader notes what a leader knows, and what was collected there. While this node only waits for its members,
// it takes no later vector: they might never catch up with a leader that keeps writing.
func (up *upstreams) hearLeader(now time.Time, p *peer, m *Message, knew *vector.Vector) {
	g := &p.guest.edit().gone
	for _, r := range m.Reports {
		if r.Member != m.From || r.Safe <= g.done {
			continue
		}
		if g.through <= g.done || !up.state.includes(now, knew, g.vector) || !up.state.includes(now, up.state.snapshot(now), g.vector) {
			g.through, g.vector, g.knowers = r.Safe, up.state.newTarget(now, knew), map[*peer]bool{}
		}
	}
}

// forgetKnown forgets that a peer knows what leaders knew.
func (pt *crowd) forgetKnown(p *peer) {
	for _, leader := range pt.guests {
		delete(leader.guest.edit().gone.knowers, p)
	}
}

// hearRetired notes the retirements that a leader knows of.
func (up *upstreams) hearRetired(p *peer, all []Retirement) {
	known := &p.guest.edit().retired
	for _, t := range all {
		if known.Len() < up.cfg.MaxReplicas {
			known.Take(up.hasher, t)
		}
	}
}

// retiredSum returns the hash of all retirements that is sent to a peer. For a leader it covers only those that
// the leader itself has sent.
func (rc *recovery) retiredSum(p *peer) uint64 {
	if p.isLeader() {
		g := p.guest.get()
		return g.retired.Sum()
	}
	return rc.state.retired.Sum()
}

// collectFollowed collects what this node's leaders have collected, once this node knows everything that they
// knew. It keeps tombstones that a leader does not know, as they may hide updates that the leader still has.
// It reports whether there is more to do in the next Tick.
func (up *upstreams) collectFollowed(now time.Time) (more bool) {
	for _, p := range up.crowd.guests {
		g := &p.guest.edit().gone
		if !p.isLeader() || g.through <= g.done || !up.isKnownToAll(now, g) {
			continue
		}
		for n := 0; up.state.isDue(g.through); n++ {
			if n == collectMost {
				return true
			}
			if item := up.state.collectable.Pop(); item.Version <= g.vector.want.Version(item.Replica.id) {
				up.state.collectOne(item, g.through)
			} else {
				up.spared = append(up.spared, item)
			}
		}
		if g.done = g.through; len(up.spared) == 0 {
			up.followed = max(up.followed, g.through)
		}
		up.endSparing()
	}
	up.endSparing() // the leader for which they were spared may have gone
	return false
}

// isKnownToAll reports whether this node and all its members know everything that a leader knew.
func (up *upstreams) isKnownToAll(now time.Time, g *gone) bool {
	// What distant members know is not known here.
	if !up.state.isClean() || up.roster.takeView(now).Has(members.Distant) {
		return false
	}
	unheard := len(up.crowd.living) + len(up.crowd.failed) - len(g.knowers)
	for _, p := range slices.Concat(up.crowd.guests, up.crowd.failed) { // all others are members
		if !g.knowers[p] && !up.roster.isMember(now, p) {
			unheard--
		}
	}
	return unheard == 0 && up.state.includes(now, up.state.snapshot(now), g.vector)
}

// endSparing puts the spared updates back among those that wait to be collected.
func (up *upstreams) endSparing() {
	for _, item := range up.spared {
		up.state.collectable.Add(item, up.state.dead)
	}
	up.spared = nil
}
