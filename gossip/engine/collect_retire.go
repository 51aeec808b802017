package engine

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Errors returned by [Engine.Retire].
var (
	// ErrUnknownNode means that no incarnation of the named node is known.
	ErrUnknownNode = errors.New("engine: no such node")
	// ErrAlive means that the named node is alive, or is this node. A live node should leave
	// instead.
	ErrAlive = errors.New("engine: the node is alive")
)

// Retired returns the retirement records of all nodes, sorted by name. The caller may modify the
// slice.
func (e *Engine) Retired() []Retirement { return e.state.retired.All() }

// HasLeft reports whether the latest known incarnation of a node has left or was retired. It is safe for
// concurrent readers.
func (e *Engine) HasLeft(node string) bool {
	epoch := max(e.state.lastEpoch(node), 1)
	if p := e.peers.byName[node]; p != nil {
		epoch = max(epoch, p.epoch)
	}
	return e.voters.hasLeft(node, epoch)
}

// IsVanished reports whether a replica has been pruned from the version vector (R13).
func (e *Engine) IsVanished(id clock.Replica) bool { return e.state.isPruned(id) }

// Retire declares a node permanently lost. The node no longer counts toward the majority, and no
// node waits for its updates (R7, R13). Its updates are kept, including those that only unreachable
// nodes hold. If it returns anyway, it starts a new incarnation.
//
// Retire returns [ErrAlive] or [ErrUnknownNode] if the node cannot be retired. It also fails at the limit on names.
func (e *Engine) Retire(now time.Time, node string) error {
	p := e.peers.byName[node]
	isLivePeer := p != nil && p.state == PeerAlive
	if node == e.state.self.Node || isLivePeer {
		return fmt.Errorf("%w: %q", ErrAlive, node)
	}

	// Find the node's latest epoch in any record, so that the retirement covers all of its known
	// incarnations.
	epoch := max(e.state.lastEpoch(node), e.voters.remote[node], e.voters.former[node], e.voters.absent.epochs[node])
	if r := e.voters.reports.Of(node); r != nil {
		epoch = max(epoch, r.Member.Epoch)
	}
	if p := e.peers.byName[node]; p != nil {
		epoch = max(epoch, p.epoch)
	}
	for id := range e.state.heads { // order: the largest is taken
		if id.Node == node {
			epoch = max(epoch, id.Epoch)
		}
	}
	for _, r := range e.state.order.ofNode(node) {
		if r.head > 0 { // even if none of its updates has arrived
			epoch = max(epoch, r.id.Epoch)
		}
	}
	if t := e.state.retired.Of(node); t != nil {
		epoch = max(epoch, t.Gone)
	}
	if e.voters.seats.Of(node).Turn > 0 || slices.Contains(e.goneSources(now), node) {
		epoch = max(epoch, 1) // 1 stands for an unknown epoch
	}
	if epoch == 0 {
		return fmt.Errorf("%w: %q", ErrUnknownNode, node)
	}

	// Stop waiting even if the node is already retired. Only a new retirement needs room.
	e.stopAwaitingRetired(now, node)
	if t := e.state.retired.Of(node); t != nil && t.Gone >= epoch {
		return nil
	}
	if err := e.CheckRoomToRetire(node); err != nil {
		return err
	}

	// Check for a majority before merging the retirement, which may create one.
	if !e.voters.view(now).HasMajority() {
		e.voters.pin(now, node)
	}
	e.mergeRetirement(Retirement{Node: node, Gone: epoch, Final: e.state.versionOf(clock.Replica{Node: node, Epoch: epoch})}, new(Output))
	e.Hurry(now)
	return nil
}

// Depart retires this node's own incarnation, so that it can leave gracefully. Peers learn of it
// through gossip, and [Engine.HasDeparted] reports when one has.
func (e *Engine) Depart(now time.Time) {
	e.incarnation.depart()
	e.mergeRetirement(Retirement{Node: e.state.self.Node, Gone: e.state.self.Epoch, Final: e.state.lookup(e.state.self).version}, new(Output))
	e.Hurry(now)
}

// Unpublished returns the number of this incarnation's retained updates that no peer is known to
// have, excluding tombstones and expired updates.
func (e *Engine) Unpublished() int {
	n := 0
	for en := range e.state.lookup(e.state.self).log.After(e.incarnation.published) {
		if !e.state.spaces[en.Update.Space].isDead(en.Update) {
			n++
		}
	}
	return n
}

// IsDeparting reports whether [Engine.Depart] has been called and not canceled.
func (e *Engine) IsDeparting() bool { return e.incarnation.phase != running }

// Rejoin cancels [Engine.BeginHandoff] and [Engine.Depart]. After Depart, the node continues as a new
// incarnation.
func (e *Engine) Rejoin() {
	e.incarnation.resume()
	e.handoff = handoff{state: &e.state}
}

// HasDeparted reports whether a peer has learned of this node's [Engine.Depart].
func (e *Engine) HasDeparted() bool { return e.incarnation.phase == departed }

// mergeRetirements merges the valid retirements of a message.
func (e *Engine) mergeRetirements(now time.Time, all []Retirement, out *Output) {
	for i := range all {
		if t := &all[i]; t.Node != "" && len(t.Node) <= MaxName && members.IsValid(t) {
			e.acceptRetirement(now, *t, out)
		}
	}
	e.state.trimHeads()
}

// acceptRetirement merges a peer's retirement. The retirement may end an earlier incarnation of this
// node for good, by a retraction or a sealed pruning. If the store had more updates of that
// incarnation than the peers knew of, those updates are reissued.
func (e *Engine) acceptRetirement(now time.Time, t Retirement, out *Output) {
	var own []updates.Entry
	past := e.state.lookup(clock.Replica{Node: t.Node, Epoch: t.Gone})
	if e.state.restored && t.Node == e.state.self.Node && t.Gone < e.state.self.Epoch && past != nil {
		if p, _ := members.PruningOf(&t, t.Gone); t.Retracted || p.Turn == message.Sealed {
			own = slices.Collect(past.log.After(t.Final))
		}
	}
	if len(own) == 0 {
		e.applyRetirement(t, out)
		return
	}
	next, ok := e.prepareReissue(now)
	if !ok {
		return // peers will repeat the retirement
	}
	e.state.retract(past, t.Final, out)
	e.mergeRetirement(t, out)
	e.startIncarnation(now, next, own, nil, out)
}

// mergeRetirement merges a retirement into the state.
func (e *Engine) mergeRetirement(t Retirement, out *Output) {
	e.applyRetirement(t, out)
	e.state.trimHeads()
}

// applyRetirement is like mergeRetirement, but the caller must call [state.trimHeads] afterward.
func (e *Engine) applyRetirement(t Retirement, out *Output) {
	if !e.state.mergeRetirement(t, e.voters.seats.Pinned(), out) {
		return
	}
	e.voters.forgetRetired(t.Node)
	if p := e.peers.byName[t.Node]; p != nil {
		p.assemblies.reset() // a retired incarnation's digests don't count
	}
}

// addRetirements adds as many retirements to a message as fit, unless the peer's hash of its
// retirements, theirs, shows that it has the same ones.
func (e *Engine) addRetirements(p *peer, m *Message, theirs uint64) {
	if theirs == e.state.retired.Sum() {
		p.retireTries = 0
		return
	}
	all := e.state.retired.Recent(theirs, int(p.retireTries))
	canRequestPages := usesPages(m.Format) && m.To == p.epoch // requests of an old incarnation are ignored
	if !canRequestPages {
		all = e.state.retired.Sample(theirs, int(p.retireTries), e.cfg.Rand)
	}
	p.retireTries++
	m.Retired = all[:sort.Search(len(all), func(i int) bool {
		m.Retired = all[:i+1]
		return !e.packer.hasRoom(m)
	})]
}

// proposePruning prunes the replicas that have stopped writing and retain no updates. The stable time
// must have passed a replica's last change. Otherwise some member might not have the update that
// superseded the replica's last one yet, and would lose a value that is still current for it. See
// [state.prune] for the rest of the argument.
func (e *Engine) proposePruning(now time.Time, stable clock.Timestamp) {
	v := e.voters.view(now)
	if !v.AgreesOnSeats() {
		return // some member may know that a replica is pinned
	}

	// Agree to the view before merging a retirement with its proof. Otherwise prune would treat this node
	// as one that missed the agreement, and require a resync.
	proof := v.Proof()
	e.state.agreeTo(proof)

	for _, node := range v.With(members.Prunable) {
		t := Retirement{Node: node, Proof: proof}
		idle := v.PrunableEpochs(node)
		var others []uint64
		for _, r := range e.state.order.ofNode(node) {
			if _, ok := slices.BinarySearch(idle, r.id.Epoch); ok && r.changedAt <= stable {
				t.Vanished = append(t.Vanished, r.id.Epoch)
				t.Prunings = append(t.Prunings, e.state.nextPruning(r))
			} else if !r.pruned {
				others = append(others, r.id.Epoch)
			}
		}

		if len(t.Vanished) > 0 {
			if !canRevive(e.cfg.newestFormat()) {
				t.Prunings = nil
			}
			e.state.retired.Compact(&t, others, e.packer.halfMessage())
			if known := e.state.retired.Of(node); known != nil {
				t = members.Merge(*known, t)
				t.Proof = proof // a merge keeps the proof of the record that covers the other
			}
			e.mergeRetirement(t, new(Output))
		}
	}
}
