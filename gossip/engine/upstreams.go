package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// upstreams makes a follower collect the tombstones that the clusters of its upstreams have collected.
type upstreams struct {
	cfg    *Config
	state  *state
	peers  *peerTable
	roster *roster
	hasher *updates.Hasher

	follows          bool                     // this node has followed another one
	accepting        bool                     // isHome has been true
	collectedThrough clock.Timestamp          // the time up to which this node has repeated its upstreams' collections
	kept             []collect.Item[*replica] // items that this node keeps while it repeats an upstream's collection
}

// SetFollower adds the named node as a follower, or removes it if here is false. A follower
// receives the updates that it requests, and new updates immediately. This node ignores the
// follower's own updates and reports, and never waits for it.
func (e *Engine) SetFollower(name string, here bool) {
	if delete(e.peers.followers, name); here {
		e.peers.followers[name] = true
	}
	e.broadcast.stale = true
}

// Follow makes this node a follower of the named stream peer (see [Engine.SetGuest]), which becomes
// its upstream. Updates then flow only from the upstream, which does not count as a member. This
// node also collects what the upstream's cluster has collected.
//
// The node accepts nothing from the upstream during its initial sync with its own cluster. Follow
// starts that sync unless [Engine.Await] has been called.
func (e *Engine) Follow(now time.Time, name string) {
	p := e.peers.byName[name]
	if p == nil || !p.isStreamPeer() {
		return
	}
	e.peers.setRole(p, upstream)
	e.broadcast.stale = true
	e.state.census.Touch(name)
	e.peers.forgetCoverage(p)
	e.upstreams.follows = true
	if e.initialSync.since.IsZero() {
		e.Await(now)
	}
	if l := e.broadcast.links.To(name); l != nil { // of an earlier stream that went both ways
		l.Mute = true
	}
}

// maxUpstreamDelay is how long a leader waits for the first synchronisation at most.
const maxUpstreamDelay = time.Minute

// acceptsUpstreams reports whether this node has the state of its own cluster, as Synced tells. Until then it takes nothing
// from a leader, so that it does not show values that its own members have replaced or deleted.
func (e *Engine) acceptsUpstreams(now time.Time) bool {
	if !e.upstreams.accepting {
		synced, _ := e.Synced(now)
		e.upstreams.accepting = synced && !e.IsJoining(now) || now.Sub(e.initialSync.since) >= maxUpstreamDelay
	}
	return e.upstreams.accepting
}

// stripUpdates returns the part of a follower's message that asks for something; nil: it asks for nothing.
func stripUpdates(m *Message) *Message {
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

// isAcceptedFromUpstream reports whether messages of this kind are accepted from a leader.
func isAcceptedFromUpstream(k Kind) bool { return k == Ack || k == Push || k == Live || k == Repair }

// upstreamCollection says what a leader's cluster has collected.
type upstreamCollection struct {
	through clock.Timestamp // it has collected all updates that were dead at this time, …
	target  *target         // … among those that it knew
	done    clock.Timestamp // this node has done the same up to this time

	coveredBy map[*peer]bool // the members that were heard to know all of vector
}

// followerReports returns the report that a follower gets instead of the members' reports: what was collected here.
func (up *upstreams) followerReports() []Report {
	through := max(up.state.collected, up.collectedThrough)
	if through == 0 {
		return nil
	}
	return []Report{{Member: up.state.self, Safe: through}}
}

// observeVector notes what a peer knows, according to a SYN or an ACK.
func (up *upstreams) observeVector(now time.Time, p *peer, m *Message, theirs *vector.Vector) {
	if !up.follows {
		return // this node has never followed anybody
	}
	known := theirs
	if m.SaysEqual() {
		if p.outgoing == nil || p.outgoing.id != m.Exchange {
			return
		}
		known = p.outgoing.ours
	}
	if p.isUpstream() {
		up.observeUpstream(now, p, m, known)
		return
	}
	for _, upstreamPeer := range up.peers.streamPeers {
		if g := &upstreamPeer.stream.edit().collected; g.through > g.done && p.state != PeerRemoved && up.state.reachesTarget(now, known, g.target) {
			g.coveredBy[p] = true
		} else {
			delete(g.coveredBy, p)
		}
	}
}

// observeUpstream notes what a leader knows, and what was collected there. While this node only waits for its members,
// it takes no later vector: they might never catch up with a leader that keeps writing.
func (up *upstreams) observeUpstream(now time.Time, p *peer, m *Message, known *vector.Vector) {
	g := &p.stream.edit().collected
	for _, r := range m.Reports {
		if r.Member != m.From || r.Safe <= g.done {
			continue
		}
		if g.through <= g.done || !up.state.reachesTarget(now, known, g.target) || !up.state.reachesTarget(now, up.state.snapshot(now), g.target) {
			g.through, g.target, g.coveredBy = r.Safe, up.state.newTarget(now, known), map[*peer]bool{}
		}
	}
}

// forgetCoverage forgets that a peer knows what leaders knew.
func (pt *peerTable) forgetCoverage(p *peer) {
	for _, upstreamPeer := range pt.streamPeers {
		delete(upstreamPeer.stream.edit().collected.coveredBy, p)
	}
}

// observeRetirements notes the retirements that a leader knows of.
func (up *upstreams) observeRetirements(p *peer, all []Retirement) {
	known := &p.stream.edit().retired
	for _, t := range all {
		if known.Len() < up.cfg.MaxReplicas {
			known.Take(up.hasher, t)
		}
	}
}

// retiredSum returns the hash of all retirements that is sent to a peer. For a leader it covers only those that
// the leader itself has sent.
func (rc *recovery) retiredSum(p *peer) uint64 {
	if p.isUpstream() {
		g := p.stream.get()
		return g.retired.Sum()
	}
	return rc.state.retired.Sum()
}

// collect collects what this node's leaders have collected, once this node knows everything that they
// knew. It keeps tombstones that a leader does not know, as they may hide updates that the leader still has.
// It reports whether there is more to do in the next Tick.
func (up *upstreams) collect(now time.Time) (more bool) {
	for _, p := range up.peers.streamPeers {
		g := &p.stream.edit().collected
		if !p.isUpstream() || g.through <= g.done || !up.isCoveredByAll(now, g) {
			continue
		}
		for n := 0; up.state.isDue(g.through); n++ {
			if n == maxCollectPerTick {
				return true
			}
			if item := up.state.collectable.Pop(); item.Version <= g.target.want.Version(item.Replica.id) {
				up.state.collectOne(item, g.through)
			} else {
				up.kept = append(up.kept, item)
			}
		}
		if g.done = g.through; len(up.kept) == 0 {
			up.collectedThrough = max(up.collectedThrough, g.through)
		}
		up.requeueKept()
	}
	up.requeueKept() // the leader for which they were spared may have gone
	return false
}

// isCoveredByAll reports whether this node and all its members know everything that a leader knew.
func (up *upstreams) isCoveredByAll(now time.Time, g *upstreamCollection) bool {
	// What distant members know is not known here.
	if !up.state.isClean() || up.roster.view(now).Has(members.Distant) {
		return false
	}
	unheard := len(up.peers.alive) + len(up.peers.failed) - len(g.coveredBy)
	for _, p := range slices.Concat(up.peers.streamPeers, up.peers.failed) { // all others are members
		if !g.coveredBy[p] && !up.roster.isMember(now, p) {
			unheard--
		}
	}
	return unheard == 0 && up.state.reachesTarget(now, up.state.snapshot(now), g.target)
}

// requeueKept puts the spared updates back among those that wait to be collected.
func (up *upstreams) requeueKept() {
	for _, item := range up.kept {
		up.state.collectable.Add(item, up.state.countDead)
	}
	up.kept = nil
}

// target is a vector that nodes are to reach. To check a node, it is enough to look where that differs from
// this one, and at what this one lacked. So the check stays cheap, however old the vector is.
type target struct {
	want    *vector.Vector
	missing []DigestEntry // what this node did not know of it, …
	era     uint64        // … in this era: within one, it goes on knowing the rest
}

func (st *state) newTarget(now time.Time, v *vector.Vector) *target {
	t := &target{want: v, era: st.era}
	for d, own := range vector.Differences(v, st.snapshot(now)) {
		if d.Version > own.Version {
			t.missing = append(t.missing, d)
		}
	}
	return t
}

// reachesTarget reports whether has includes all of a target, except for vanished replicas.
func (st *state) reachesTarget(now time.Time, has *vector.Vector, t *target) bool {
	if t.era != st.era {
		*t = *st.newTarget(now, t.want)
	}
	for _, d := range t.missing {
		if has.Version(d.Replica) < d.Version && !st.isPruned(d.Replica) {
			return false
		}
	}
	for d := range vector.Differences(has, st.snapshot(now)) {
		if d.Version < t.want.Version(d.Replica) && !st.isPruned(d.Replica) {
			return false
		}
	}
	return true
}
