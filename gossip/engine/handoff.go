package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// handoff tracks whether the remaining members have the state of a node that is leaving. A receiver
// is a live member that is not leaving, and so can take that state.
type handoff struct {
	state *state

	started       bool
	after         uint64                          // the ID of the last exchange before the handoff began
	pending       map[clock.Replica]*handoffEntry // the replicas that no receiver is known to have in full
	progress      uint64
	othersLeaving bool // some member has reported that it is also leaving
}

// handoffEntry is the state of the handoff of one replica.
type handoffEntry struct {
	target clock.Version // this node's version when the handoff began
	held   clock.Version // the highest version that a receiver has reported, up to target
}

// Handoff describes the progress of a leaving node in handing off its state.
type Handoff struct {
	// Done reports whether members that are not leaving have everything that this node retained
	// when [Engine.BeginHandoff] was called, including updates written by other nodes.
	Done bool
	// AllLeaving reports whether all live members have reported that they are also leaving. It is
	// false until at least one member has done so.
	AllLeaving bool
	// Progress grows whenever a member has received more of the state.
	Progress uint64
}

// BeginHandoff starts to hand off the state of a node that is shutting down. From now on, this node
// tells other nodes that they cannot hand off their state to it. It counts only vectors that members
// send after this call, because a member that had the state earlier may have handed it off to this
// node.
func (e *Engine) BeginHandoff(now time.Time) {
	e.handoff = handoff{state: &e.state, started: true, after: e.lastExchange, pending: map[clock.Replica]*handoffEntry{}}
	for _, r := range e.state.order {
		if r.log.Len() > 0 {
			e.handoff.pending[r.id] = &handoffEntry{target: r.version}
		}
	}
	e.Hurry(now)
}

// Handoff returns the state of the handoff that [Engine.BeginHandoff] started.
func (e *Engine) Handoff() Handoff {
	h := &e.handoff
	for id, en := range h.pending { // order: the entries are independent
		if r := e.state.lookup(id); r == nil || r.pruned || r.log.Len() == 0 || en.held >= min(en.target, r.version) {
			delete(h.pending, id)
		}
	}
	allLeaving := h.othersLeaving && !slices.ContainsFunc(e.peers.alive, canReceiveHandoff)
	return Handoff{Done: len(h.pending) == 0, AllLeaving: allLeaving, Progress: h.progress}
}

// NotHandedOff returns, for each space, the number of retained updates that no remaining member is
// known to have. It counts tombstones, but not expired values.
func (e *Engine) NotHandedOff() map[string]int {
	n := map[string]int{}
	for _, r := range e.state.order {
		from := r.version
		if en := e.handoff.pending[r.id]; en != nil {
			from = en.held
		} else if r.id == e.state.self {
			from = e.incarnation.published
		}
		for en := range r.log.After(from) {
			if u := en.Update; u.IsTombstone() || !e.state.spaces[u.Space].isDead(u) {
				n[u.Space]++
			}
		}
	}
	return n
}

func canReceiveHandoff(p *peer) bool { return p.state == PeerAlive && !p.isStreamPeer() && !p.leaving }

// observeAck records whether the sender of an ACK is leaving and, if it is not, which versions it has.
func (h *handoff) observeAck(p *peer, m *Message, theirs *vector.Vector) {
	x := p.outgoing
	if m.Kind != Ack || x == nil || x.id != m.Exchange {
		return
	}
	p.leaving = m.Leaving
	h.othersLeaving = h.othersLeaving || m.Leaving
	if !h.started || x.id <= h.after || !canReceiveHandoff(p) || h.state.isRetired(m.From) {
		return
	}
	if m.SaysEqual() {
		theirs = x.ours
	}
	for id, en := range h.pending { // order: the entries are independent
		if v := min(theirs.Version(id), en.target); v > en.held {
			en.held = v
			h.progress++
		}
	}
}

// observePull records progress when a receiver requests the next part of a catch-up or snapshot.
// The receiver might not send its vector until the transfer is complete.
func (h *handoff) observePull(p *peer, m *Message) {
	if !h.started || m.Kind != Pull || !canReceiveHandoff(p) {
		return
	}
	if x := p.exchange(m.Exchange); x != nil && (x.serving != nil || x.snapshot != nil) {
		h.progress++
	}
}

// findHandoffPeers queries several members at a time, once any member has reported that it is also
// leaving. When a large cluster shuts down, its nodes thus learn quickly that there is no receiver.
func (e *Engine) findHandoffPeers(now time.Time, out *Output) {
	if h := &e.handoff; h.started && h.othersLeaving && len(h.pending) > 0 {
		e.querySome(now, e.peers.alive, canReceiveHandoff, out)
	}
}

// inherited holds the writes that this node publishes for a replaced process.
//
// A process whose name another process has taken can no longer gossip, because its peers consider
// its incarnation outdated. So it starts a handoff node, under another name, to publish the writes
// that only it has. The writes get the next epoch of the process, because its own incarnation may
// have been pruned (R13).
type inherited struct {
	pending   []*model.Update // the updates that are not published yet
	deadline  time.Time       // when they stop waiting for their dependencies
	last      clock.Dot       // the last published update, or zero
	delivered bool            // some peer has all of them
}

// Bequest prepares a handoff for a process that another process has replaced under the same node
// name. It returns copies of the retained updates that this incarnation wrote after the given
// version, for [Engine.Inherit], and the number of them that are not tombstones or expired.
//
// The copies belong to a new incarnation. They keep their timestamps, unless those came from a
// clock that was far ahead, so later writes and deletes by other nodes still win. Bequest does not
// change the engine.
func (e *Engine) Bequest(now time.Time, after clock.Version) (all []*model.Update, keys int) {
	own := slices.Collect(e.state.lookup(e.state.self).log.After(after))
	for _, en := range own {
		if !e.state.spaces[en.Update.Space].isDead(en.Update) {
			keys++
		}
	}
	all = renumber(own, clock.Replica{Node: e.state.self.Node, Epoch: e.state.self.Epoch + 1}, 0)
	times, limit := restamper{skew: e.time.lastWriteSkew(now)}, e.time.maxPlausible(now)
	for _, u := range all {
		if u.Time > limit {
			times.restamp(u)
		}
		times.last = u.Time
	}
	return all, keys
}

// Inherit makes this node the handoff node for the updates that [Engine.Bequest] returned in a
// replaced process. [Engine.HasPassedOn] reports when a peer has received them. Call Inherit once,
// on a node whose name differs from that of the replaced process.
//
// An update with missing dependencies waits for up to twice Config.Interval. Dependencies that have
// not arrived by then are dropped, because only the replaced process may have known them.
func (e *Engine) Inherit(now time.Time, all []*model.Update) Output {
	var out Output
	e.inherited = inherited{pending: all, deadline: now.Add(2 * e.cfg.Interval)}
	e.publishInherited(now, &out)
	return out
}

// publishInherited publishes the inherited updates, up to the first one that is waiting for a
// dependency.
func (e *Engine) publishInherited(now time.Time, out *Output) {
	inh := &e.inherited
	for ; len(inh.pending) > 0; inh.pending = inh.pending[1:] {
		u := inh.pending[0]
		if !e.state.depsKnown(u) {
			if now.Before(inh.deadline) {
				return
			}
			u.Deps = clock.NewDots(slices.DeleteFunc(slices.Clone(u.Deps.All()), func(d clock.Dot) bool { return !e.state.isKnown(d) }))
		}
		r, s := e.state.getOrAddReplica(u.Replica), e.state.getOrAddSpace(u.Space)
		if r == nil || s == nil {
			return // a limit has been reached, so the handoff never completes
		}
		e.broadcast.markFresh(r, out)
		e.state.advance(r, u.Version)
		e.state.integrate(r, s, e.hasher.Hash(u), out)
		inh.last = u.Dot
		e.announce(now)
	}
}

// HasPassedOn reports whether a peer has all the updates that were given to [Engine.Inherit].
func (e *Engine) HasPassedOn() bool { return e.inherited.delivered }

// renumber returns copies of updates as the updates of another replica that follow the version
// from. Their dependencies on each other are renumbered too.
func renumber(own []updates.Entry, as clock.Replica, from clock.Version) []*model.Update {
	renamed := make(map[clock.Dot]clock.Dot, len(own))
	all := make([]*model.Update, len(own))
	for i, en := range own {
		u := *en.Update
		u.SetValue(u.Value, 0) // drop the signature, which covers the old dot
		u.Dot = clock.Dot{Replica: as, Version: from + clock.Version(i) + 1}
		deps := slices.Clone(u.Deps.All())
		for i, d := range deps {
			if d, ok := renamed[d]; ok {
				deps[i] = d
			}
		}
		u.Deps = clock.NewDots(deps)
		renamed[en.Update.Dot] = u.Dot
		all[i] = &u
	}
	return all
}
