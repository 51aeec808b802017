package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// askAtOnce is the maximum number of members that a starting or leaving node queries at a time.
const askAtOnce = 16

// firstSync is the state of the initial sync. See "Catching up" in gossip/docs/membership.md.
type firstSync struct {
	starting bool             // the caller does not consider this node synced yet
	active   bool             // Await has been called, and the sync is not complete
	since    time.Time        // when Await was called
	covered  time.Time        // when this node had received everything and began waiting to become clean, or zero
	answers  int              // the number of peers that have sent their vectors
	asked    bool             // askForGoals has started exchanges
	vouched  bool             // this node has everything that some synced peer had
	lost     map[string]*goal // the unreached goals of nodes that are no longer peers
}

// A goal is the state that a peer reported in its version vector. The initial sync reaches the goal
// when this node has received that state.
type goal struct {
	epoch uint64        // the incarnation that sent the vector, or 0 if none has
	left  []DigestEntry // the vector entries that were ahead of this node, starting at the first that still is
	worth worth
	late  bool // the peer became a member after Await
}

// worth describes how complete a peer's state was when it sent its vector.
type worth uint8

const (
	partial   worth = iota // the peer knew that it was missing state, or did not report whether it was
	plausible              // the peer was also starting, but did not know of any missing state
	complete               // the peer was synced
)

// worthOf returns the worth of the vector in a SYN or ACK. Earlier releases don't report whether they
// are synced, so they are assumed to be.
func worthOf(p *peer, m *Message) worth {
	switch {
	case p.format < FormatJoin || m.Kind == Ack && !m.Starting:
		return complete
	case m.Kind == Ack && !m.Incomplete:
		return plausible
	}
	return partial
}

// SetStarting tells the engine whether the caller is still waiting for the initial sync. While it is,
// other new nodes do not rely on this node's state, and [Majority] and [All] are not confirmed until
// this node has found a member. Passing false ends the sync that [Engine.Await] began.
func (e *peering) SetStarting(starting bool) {
	if e.firstSync.starting = starting; !starting {
		e.endFirstSync()
	}
}

// Await begins the initial sync of a node that has just started. The goal is to get everything held
// by the peers that are alive now, excluding stream peers. [Engine.Synced] reports when the sync is
// complete.
func (e *peering) Await(now time.Time) {
	e.endFirstSync()
	e.firstSync = firstSync{starting: e.firstSync.starting, active: true, since: now}
	for _, p := range e.living {
		if !p.isGuest() {
			p.goal = &goal{}
			e.silent.add(p)
		}
	}
}

// awaitLate includes a new member in the initial sync. Its state is required only if no earlier
// member is synced.
func (e *peering) awaitLate(p *peer) {
	if e.firstSync.active && p.goal == nil {
		p.goal = &goal{late: true}
		e.silent.add(p)
	}
}

// stopAwaiting takes a node that is no longer a member out of the initial sync. If it has shown state
// that this node lacks, that state is still awaited.
func (e *peering) stopAwaiting(p *peer) {
	if p.goal != nil && len(p.goal.left) > 0 {
		if e.firstSync.lost == nil {
			e.firstSync.lost = map[string]*goal{}
		}
		e.firstSync.lost[p.name] = p.goal
	}
	p.goal = nil
	e.silent.remove(p)
	e.ahead.remove(p)
}

// dropGoal stops waiting for a node and its state.
func (e *peering) dropGoal(name string) {
	if p := e.peers[name]; p != nil {
		e.stopAwaiting(p)
	}
	delete(e.firstSync.lost, name)
}

func (e *peering) endFirstSync() {
	for _, p := range e.peerOrder {
		p.goal = nil
	}
	e.silent, e.ahead, e.firstSync.lost, e.firstSync.active = nil, nil, nil, false
}

// Synced reports whether the initial sync is complete. That is so in either of two cases:
//
//   - This node has everything that some synced peer had, and everything that each live peer of
//     [Engine.Await] had when it first sent its vector. It waits for unresponsive peers only until 16
//     have answered, or until Config.JoinTimeout after Await.
//   - No peer is synced, as when a whole cluster starts. Then every member must have answered, none
//     may report missing state, and this node must have everything that any of them reported,
//     including those that have since failed. [Engine.Retire] ends the wait for a failed node.
//
// This node must also be clean. Synced does not wait:
//
//   - for updates that this node cannot accept, because their timestamps are too far ahead or a
//     limit has been reached;
//   - for rejected updates (see [Engine.Refused]), once JoinTimeout has passed since Await;
//   - to become clean, once JoinTimeout has passed since it received everything, because its peers
//     may not be clean either.
//
// If ok is false but may become true through the passage of time alone, due is that time. Synced
// modifies the engine, so it must not run concurrently with readers.
func (e *peering) Synced(now time.Time) (ok bool, due time.Time) {
	s := &e.firstSync
	if !s.active {
		return true, time.Time{}
	}
	if ok, due = e.hasAll(now); !ok {
		s.covered = time.Time{}
		return false, due
	}
	if s.covered.IsZero() {
		s.covered = now
	}
	if due = s.covered.Add(e.cfg.JoinTimeout); !e.Clean() && now.Before(due) {
		return false, due
	}
	if !s.starting {
		e.endFirstSync()
	}
	return true, time.Time{}
}

// SyncSources reports whether any peer has answered during the initial sync, and whether this node
// has everything that a synced peer had. If synced is false, a node that this one has not found may
// hold the cluster's state.
func (e *peering) SyncSources() (answered, synced bool) {
	return e.firstSync.answers > 0, e.firstSync.vouched
}

// hasAll is [Engine.Synced] without the condition that this node is clean.
func (e *peering) hasAll(now time.Time) (ok bool, due time.Time) {
	s := &e.firstSync
	e.noteReached(now)
	limit := s.since.Add(e.cfg.JoinTimeout)
	for _, p := range e.ahead {
		if !s.vouched || p.state == PeerAlive && !p.goal.late {
			if hasRefused(e, p.goal.left[0].Replica) {
				due = limit
			}
			return false, due
		}
	}
	if !s.vouched {
		return len(e.silent) == 0 && len(s.lost) == 0, time.Time{}
	}
	unheard := func(p *peer) bool { return p.state == PeerAlive && p.goal.epoch == 0 && !p.goal.late }
	return e.hasAskedEnough(now) || !slices.ContainsFunc(e.silent, unheard), limit
}

// hasAskedEnough reports whether a node that has the state of a synced peer stops waiting for silent ones.
func (e *peering) hasAskedEnough(now time.Time) bool {
	return e.firstSync.answers >= askAtOnce || now.Sub(e.firstSync.since) >= e.cfg.JoinTimeout
}

// noteReached forgets the goals that this node has reached.
func (e *peering) noteReached(now time.Time) {
	s := &e.firstSync
	reached := func(g *goal) bool {
		ok := e.reaches(now, g)
		s.vouched = s.vouched || ok && g.worth == complete
		return ok
	}
	e.ahead = slices.DeleteFunc(e.ahead, func(p *peer) bool { return reached(p.goal) })
	maps.DeleteFunc(s.lost, func(_ string, g *goal) bool { return reached(g) })
}

// isIncomplete reports whether this node lacks state that a peer has reported, or may lack the state
// of a member that failed before it answered.
func (e *peering) isIncomplete(now time.Time) bool {
	e.noteReached(now)
	return len(e.ahead)+len(e.firstSync.lost) > 0 || slices.ContainsFunc(e.silent, func(p *peer) bool { return p.state == PeerFailed })
}

// askForGoals starts exchanges with members whose vectors the initial sync still needs. The first
// exchange with any peer brings most of the state, so the others wait until that has arrived.
func (e *Engine) askForGoals(now time.Time, out *Output) {
	s := &e.firstSync
	if !s.active || s.answers == 0 || s.vouched && e.hasAskedEnough(now) {
		return
	}
	if e.noteReached(now); slices.ContainsFunc(e.ahead, func(p *peer) bool { return p.state == PeerAlive }) {
		return
	}
	s.asked = true
	e.askSome(now, e.silent, func(p *peer) bool { return !s.vouched || p.goal.epoch == 0 }, out)
}

// askSome starts exchanges with up to askAtOnce live peers in all for which wanted returns true,
// beginning at a random index. Exchanges that are already in progress count toward the limit.
func (e *Engine) askSome(now time.Time, all peerList, wanted func(*peer) bool, out *Output) {
	if len(all) == 0 {
		return
	}
	first, left := e.cfg.Rand.Intn(len(all)), askAtOnce
	for i := 0; i < len(all) && left > 0; i++ {
		if p := all[(first+i)%len(all)]; p.state == PeerAlive && wanted(p) {
			if left--; !e.isBusy(now, p) {
				e.begin(now, p, out)
			}
		}
	}
}

// hearGoal records the vector in a SYN or ACK as the peer's goal, if it is the first one from the
// peer's current incarnation, or has a higher worth than the previous one.
func (e *peering) hearGoal(p *peer, m *Message) {
	if e.isOver(m.From) {
		return
	}
	if g := p.guest.get().goal; g != nil && g.epoch != m.From.Epoch {
		g.epoch, g.left = m.From.Epoch, e.shownBeyond(m)
	}
	g, worth := p.goal, worthOf(p, m)
	if g == nil || g.epoch == m.From.Epoch && (worth <= g.worth || e.firstSync.vouched) {
		return
	}
	if g.epoch == 0 {
		e.firstSync.answers++
	}
	g.epoch, g.left, g.worth = m.From.Epoch, e.shownBeyond(m), worth
	delete(e.firstSync.lost, p.name)
	e.silent.set(p, worth == partial)
	e.ahead.add(p)
}

// shownBeyond returns the entries of the vector in a SYN or ACK that exceed this node's.
func (e *peering) shownBeyond(m *Message) (all []DigestEntry) {
	if m.SaysEqual() {
		return nil
	}
	for d := range vector.Differences(e.atHand.vector, e.digest) {
		if d.Version > e.versionOf(d.Replica) {
			all = append(all, d)
		}
	}
	return all
}

// reaches reports whether this node has every update in g, except for those that it cannot accept.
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

// refusedMost limits the number of replicas for which a rejected update is remembered. A sender can
// invent any number of replicas. Forgetting one is harmless, because rejected updates are sent again.
const refusedMost = 1024

// Refused tells the engine that the caller removed the update d from a message, for example because
// its signature was invalid.
func (e *peering) Refused(d clock.Dot) {
	if e.refused == nil || len(e.refused) >= refusedMost {
		e.refused = map[clock.Replica]clock.Version{}
	}
	e.refused[d.Replica] = d.Version
}

// hasRefused reports whether an update of a replica was rejected and has not been accepted since.
func hasRefused(e *peering, id clock.Replica) bool {
	v, ok := e.refused[id]
	return ok && !e.isKnown(clock.Dot{Replica: id, Version: v})
}
