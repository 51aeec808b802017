package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
)

// guest is what a peer is beside a member, or instead of one: somebody at the other end of a stream
// that the caller was given.
type guest struct {
	here    bool            // membership does not know of it
	goal    *goal           // what it knew when the stream began; nil: nobody asks
	covered time.Time       // since when this node knows that, and is not clean; zero: it does not, or is
	leads   bool            // this node only takes from it, …
	since   time.Time       // … since then, …
	gone    gone            // … and collects what that has collected
	retired members.Retired // what it has said to be over
}

// isGuest and isLeader are asked for each message: they copy nothing.
func (p *peer) isGuest() bool  { return p.guest.kept != nil && p.guest.kept.here }
func (p *peer) isLeader() bool { return p.guest.kept != nil && p.guest.kept.leads }

// isNew reports whether a guest has not said yet what it knows. It gets nothing before: this node is
// to know that there is somebody else who has what it wrote (R7).
func (g guest) isNew() bool { return g.here && (g.goal == nil || g.goal.epoch == 0) }

// SetGuest adds the named node as a stream peer, or removes it if here is false. A stream peer (or
// guest) is a node that membership does not report, and that only this node can reach. This node
// relays updates between it and the cluster. Writes never wait for a stream peer. If
// [Engine.SetPeer] later names the node, it stops being a stream peer.
func (e *repairing) SetGuest(now time.Time, name string, here bool) {
	if name == e.self.Node {
		return
	}
	p := e.peers[name]
	if !here {
		if p != nil && p.isGuest() {
			e.dropPeer(name)
		}
		return
	}
	epoch, absent := e.absent.epochs[name]
	delete(e.absent.epochs, name)
	e.SetPeer(now, name, PeerAlive)
	if absent { // a stream does not make it a member
		e.absent.epochs[name] = epoch
	}
	if p = e.peers[name]; p != nil {
		e.setGuest(p, guest{here: true, goal: &goal{}})
		e.stopAwaiting(p) // the initial sync concerns only members
		e.live.stale = true
	}
}

// Meet starts an exchange with a live peer. [Engine.HasMet] then reports whether this node has
// caught up with it.
func (e *Engine) Meet(now time.Time, name string) Output {
	var out Output
	if p := e.peers[name]; p != nil && p.state == PeerAlive {
		g := p.guest.get()
		g.goal, g.covered = &goal{}, time.Time{}
		e.setGuest(p, g)
		if !e.isBusy(now, p) {
			e.begin(now, p, &out)
		}
	}
	return out
}

// pursue goes on with those whom this node has met until it has what they had: somebody waits for that.
// Rounds alone would turn to them seldom, if an exchange has not brought everything.
func (e *Engine) pursue(now time.Time, out *Output) {
	for _, p := range e.met {
		if g := p.guest.get().goal; p.state == PeerAlive && !e.isBusy(now, p) && (g.epoch == 0 || !e.reaches(now, g)) {
			e.begin(now, p, out)
		}
	}
}

// Wait keeps the exchanges with a stream peer or follower from timing out while messages to or from
// it are in flight on a slow stream. Call it more often than once per Config.Interval for as long
// as they are.
func (e *repairing) Wait(now time.Time, name string) {
	p := e.peers[name]
	if p == nil || !p.isGuest() && !e.followers[name] {
		return
	}
	for _, x := range []*exchange{p.mine, p.its} {
		if x != nil {
			x.active = now
		}
	}
	for _, a := range p.parts.get() {
		if a != nil {
			a.active = now
		}
	}
	if c := &e.catchup; c.peer == p && c.isActive(now) {
		c.until = now.Add(e.cfg.Timeout)
	}
	if rs := &e.resync; rs.peer == p && e.isResyncing(now) {
		rs.until = now.Add(e.cfg.Timeout)
	}
	if l := e.links.To(name); l != nil {
		l.Wait(now)
	}
}

// HasMet reports whether this node is clean and has everything that the peer had when it first sent
// its vector after [Engine.Meet]. Like [Engine.Synced], it does not wait for updates that this node
// cannot accept, and waits at most Config.JoinTimeout to become clean. It always returns true for a
// follower.
func (e *membership) HasMet(now time.Time, name string) bool {
	if e.followers[name] {
		return true
	}
	p := e.peers[name]
	if p == nil {
		return false
	}
	g := p.guest.get()
	if g.goal == nil || g.goal.epoch == 0 || !e.reaches(now, g.goal) {
		return false
	}
	if e.Clean() {
		return true
	}
	if g.covered.IsZero() {
		g.covered = now
		p.guest.edit().covered = now
	}
	return now.Sub(g.covered) >= e.cfg.JoinTimeout
}

// Lives returns the latest known incarnation of each node. The first result holds this node and its
// live peers. The second holds failed members, and nodes learned from stream peers.
//
// A stream peer must pass both lists to [Engine.Hear] before it handles any message. Otherwise it
// could collect tombstones as if these nodes did not exist.
func (e *membership) Lives() (living, others []clock.Replica) {
	living = []clock.Replica{e.self}
	for _, p := range e.peerOrder {
		switch id := (clock.Replica{Node: p.name, Epoch: max(p.epoch, e.lastEpoch(p.name))}); {
		case id.Epoch == 0: // nothing has been heard of it
		case p.state == PeerAlive:
			living = append(living, id)
		case p.state == PeerFailed:
			others = append(others, id)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(e.abroad)) {
		if p := e.peers[node]; p == nil || p.state == PeerRemoved {
			others = append(others, clock.Replica{Node: node, Epoch: e.abroad[node]})
		}
	}
	return living, others
}

// Hear records the incarnations that [Engine.Lives] returned on a stream peer.
func (e *membership) Hear(lives []clock.Replica) {
	for _, id := range lives {
		_, known := e.abroad[id.Node]
		if !known && len(e.abroad) >= e.cfg.MaxPeers || id.Node == e.self.Node || id.Node == "" || len(id.Node) > MaxName || id.Epoch == 0 {
			continue
		}
		if e.abroad == nil {
			e.abroad = map[string]uint64{}
		}
		e.abroad[id.Node] = max(e.abroad[id.Node], id.Epoch)
		e.census.Touch(id.Node)
	}
}

// isDirect reports whether the writer of a replica tells the members itself what it writes.
func (e *linking) isDirect(r *replica) bool {
	p := e.peers[r.id.Node]
	return p != nil && !p.isGuest() && p.epoch == r.id.Epoch && e.links.To(p.name) != nil
}
