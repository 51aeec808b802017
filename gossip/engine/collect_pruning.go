package engine

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func (st *state) isPruned(id clock.Replica) bool { return st.retired.Stage(id) == members.Pruned }

func (st *state) isForgotten(id clock.Replica) bool {
	p, ok := st.retired.Pruning(id)
	return ok && p.Version == 0
}

// isRetired reports whether a replica is known to have stopped writing for good.
func (st *state) isRetired(id clock.Replica) bool { return st.retired.Stage(id) != members.Running }

// final returns the final version of a retired replica, if that is known. Later versions don't
// count.
func (st *state) final(id clock.Replica) (clock.Version, bool) { return st.retired.Final(id) }

// mergeRetirement merges a retirement with the known one. If this node has more updates of the
// retired incarnation, it raises the final version, so that the other nodes accept those updates
// too. It reports whether the known retirement changed. This cluster prunes no epoch up to pinned.
func (st *state) mergeRetirement(t Retirement, pinned uint64, out *Output) (changed bool) {
	noRoom := st.retired.Len() >= st.cfg.MaxReplicas && st.retired.Of(t.Node) == nil
	if noRoom || !st.hasRoomToRevive(&t) {
		return false
	}
	before, after, changed := st.retired.Merge(st.hasher, t)
	if !changed {
		return false
	}

	// Merge this node's objections before acting on the record, so that a replica that this node must keep
	// is never pruned here.
	if objections := st.objectTo(&after, pinned); len(objections) > 0 {
		_, after, _ = st.retired.Merge(st.hasher, Retirement{Node: t.Node, Prunings: objections, Proof: after.Proof})
	}
	for _, p := range before.Prunings {
		if !p.IsRevived() && !members.IsPruned(&after, p.Epoch) {
			st.revive(clock.Replica{Node: t.Node, Epoch: p.Epoch}, p.Version)
		}
	}

	// Resolve any updates that this node has beyond the final version. This may raise that version, so it
	// comes before stopWaiting uses it.
	switch gone := (clock.Replica{Node: t.Node, Epoch: after.Gone}); {
	case st.versionOf(gone) <= after.Final || st.isPruned(gone):
	case !after.Retracted:
		after.Final = st.versionOf(gone)
		st.retired.Set(st.hasher, after)
	case gone != st.self: // for its own incarnation, renewIfRetired does this
		st.retract(st.lookup(gone), after.Final, out)
	}
	st.journal.retire(t.Node)
	st.census.Touch(t.Node)
	st.headsOutdated = true
	st.namesSeen++
	st.changes++
	if after.Gone != before.Gone || after.Final != before.Final {
		st.stopWaiting(after)
	}
	if !members.Covers(&before, after) {
		missed := !st.accountsFor(&before, &after) // first, because prune releases the replicas
		st.prune(t, out)
		if missed && st.needsResync() {
			st.markUninformed()
		}
	}
	return true
}

// accountsFor reports whether A covers the replicas that a retirement prunes, and did not prune before.
func (st *state) accountsFor(before, after *Retirement) bool {
	for _, epoch := range after.Vanished {
		if members.IsPruned(before, epoch) {
			continue
		}
		p, _ := members.PruningOf(after, epoch)
		var accounted clock.Version
		if r := st.lookup(clock.Replica{Node: after.Node, Epoch: epoch}); r != nil {
			accounted = r.accounted
		}
		if accounted < p.Version {
			return false
		}
	}
	return true
}

// hasRoomToRevive reports whether the replicas that t revives fit within MaxReplicas. If not, t has to
// wait: without either a pruning or an entry, this node would forget which of their updates are dead.
func (st *state) hasRoomToRevive(t *Retirement) bool {
	needed := 0
	for _, p := range t.Prunings {
		id := clock.Replica{Node: t.Node, Epoch: p.Epoch}
		if own, _ := st.retired.Pruning(id); p.IsRevived() && p.Turn > own.Turn && st.isPruned(id) && st.lookup(id) == nil {
			needed++
		}
	}
	return needed == 0 || len(st.order)+needed <= st.cfg.MaxReplicas
}

// objectTo returns the prunings in t that this node cannot accept, changed into revivals.
//
// Members prune without the nodes that have been away for RemoveAfter. Such a node may have later
// updates of the replica, even confirmed ones, and a timeout must not decide whether they survive. Once
// the replica is back in every vector, ordinary exchanges deliver them, with their own dots and
// timestamps. So they keep their place in the order, and their author need not return.
//
// A node that only relays a space also objects while it retains updates of the replica. One of them may
// be all that supersedes a value that it retains too. Without a model it cannot tell which, and would
// pass that value on alone. It must trim the space first; see [recovery.startTrim].
func (st *state) objectTo(t *Retirement, pinned uint64) (revivals []message.Pruning) {
	for _, r := range st.order.ofNode(t.Node) {
		p, ok := members.PruningOf(t, r.id.Epoch)
		if !ok || r.pruned || p.IsRevived() || p.Turn == message.Sealed {
			continue
		}
		valid := r.version
		if t.Retracted && t.Gone == r.id.Epoch {
			valid = min(valid, t.Final)
		}
		relays := r.id.Epoch > pinned && st.relaysAnyOf(r) // a pinned replica would never be pruned again
		if relays {
			st.relayObjections++
		}
		if relays || valid > p.Version {
			p.Turn++
			revivals = append(revivals, p)
		}
	}
	return revivals
}

// relaysAnyOf reports whether r retains an update in a space without a model.
func (st *state) relaysAnyOf(r *replica) bool {
	if !st.relays() {
		return false
	}
	for en := range r.log.After(0) {
		if st.spaces[en.Update.Space].model == nil {
			return true
		}
	}
	return false
}

// revive puts back into the vector a replica that this node had pruned at the given version. All
// updates up to that version are dead. They count as collected, so a peer that lacks one of them
// resyncs, and a peer that retains one cannot bring it back.
//
// If this node still retains some of them, the replica stays in st.pendingDrops until [state.dropPruned]. A
// comparison might not find those updates, because the peer's vector can lack the replica.
func (st *state) revive(id clock.Replica, version clock.Version) {
	r := st.getOrAddReplica(id)
	if r == nil {
		return
	}
	st.stats.Revived++
	st.touch(r)
	r.pruned = false
	st.prunedVersion[r] = version
	if !st.retainsDead(r) {
		st.clearPendingDrop(r)
	}
	r.changedAt = st.time.hlc.Last()
	st.advance(r, max(r.version, version))
	r.noteHole(version)
	st.liftFloor(r, version)
	st.setAccounted(r, max(r.accounted, version))
}

// stopWaiting stops waiting for the updates that an incarnation wrote after its final version.
func (st *state) stopWaiting(t Retirement) {
	id := clock.Replica{Node: t.Node, Epoch: t.Gone}
	st.recordHead(id, t.Final) // some node has the updates up to there
	if r := st.lookup(id); r != nil {
		st.touch(r)
		r.head = max(r.version, min(r.head, t.Final))
		if hold := r.hold.ptr; hold != nil {
			hold.futureTime, hold.claim = 0, futureClaim{} // the held updates no longer count
		}
	}
}

// trimHeads applies the merged retirements to the replicas that are known only by their heads. It visits all of
// those, so it runs once for all retirements of a message.
func (st *state) trimHeads() {
	if !st.headsOutdated {
		return
	}
	st.headsOutdated = false
	for id, head := range st.heads { // order: the entries are independent
		stage := st.retired.Stage(id)
		if stage == members.Running {
			continue
		}
		switch final, _ := st.final(id); {
		case stage == members.Pruned || final == 0:
			delete(st.heads, id)
			st.journal.head(id)
		case head > final:
			st.heads[id] = final
			st.journal.head(id)
		}
	}
}

// retract withdraws all updates of r after the version final, because their writer reissues them.
func (st *state) retract(r *replica, final clock.Version, out *Output) {
	for _, en := range slices.Collect(r.log.After(final)) {
		st.withdraw(r, en, out)
	}
	st.forgetSuccessors()
	st.onRewind()
	st.setBounds(r, final, r.horizon)
	r.head = final
	r.floor = min(r.floor, final)
	st.changes++
	st.suspectAllHoles()
}

// agreeTo records that this node, with the updates that it has now, agrees to the view with this proof.
func (st *state) agreeTo(proof uint64) { st.retired.Agree(proof, st.changes) }

// nextPruning returns the record that prunes r at its current version.
func (st *state) nextPruning(r *replica) message.Pruning {
	p, _ := st.retired.Pruning(r.id)
	p.Version = r.version
	if t := st.retired.Of(r.id.Node); t != nil && t.Retracted && t.Gone == r.id.Epoch {
		p.Turn = message.Sealed // its later updates were reissued
	} else if p.IsRevived() {
		p.Turn++
	}
	return p
}

// prune removes from the vector the replicas that t has pruned.
//
// Without pruning, every restart would leave an entry in every vector for good. But the entry is
// also the evidence that this node has seen the replica's updates. Once it is gone, no exchange can
// deliver one of them, and no hole can reveal that one is missing. So the members prune a replica
// only after all of them have reported the same version for it, and none retains an update of it.
// The retirement carries the hash of that view as its proof.
//
// A node that was not part of the agreement cannot assume the same of itself. It may have missed one
// of the replica's tombstones, and still show the value that the tombstone deleted. Its vector would
// equal everyone else's, so nothing would ever correct that. Such a node needs a resync.
//
// A node that has received more of the replica since it agreed is in the opposite position. It normally
// revives the replica instead; see [state.objectTo]. If the pruning is sealed, the other
// nodes will never accept those late updates, so the values that they superseded here are still live
// everywhere else. A covers those values, and this node would declare them dead and spread their
// absence as a delete. It therefore exempts their keys from A, and fetches them back in a resync.
//
// A pruned replica that still retains updates stays until [state.dropPruned].
func (st *state) prune(t Retirement, out *Output) {
	at, agreed := st.retired.Agreed(t.Proof)
	st.noteCollection()
	if !agreed {
		st.requireResync()
	}

	// Iterate over a copy, because release removes replicas from the order.
	for _, r := range slices.Clone(st.order.ofNode(t.Node)) {
		if r.id == st.self || r.pruned || !st.isPruned(r.id) {
			continue
		}

		// Find out whether this node has more of the replica than the members agreed on.
		st.stats.Vanished++
		p, _ := st.retired.Pruning(r.id)
		late := r.version > p.Version
		if p.Version == 0 { // an earlier release did not record the pruned version
			late = r.advancedAt > at && (agreed || r.log.Len() > 0)
		}

		// Check isBehind before setBounds lowers the horizon, which erases the evidence of missing updates.
		if r.isBehind() || late {
			st.exemptKeysOf(r)
			st.suspectAllHoles()
			st.onRewind()
		} else if agreed {
			st.collectThrough(r, r.version, st.time.hlc.Last(), out) // the other nodes have collected its tombstones
		}

		st.setBounds(r, r.version, r.version) // stop waiting for its horizon, and refresh its digest entry
		r.pruned = true

		// The members retained no update of this replica, so a resync must find what replaced the ones that
		// are left.
		if r.log.Len() > 0 {
			st.pendingDrops.add(r)
			st.requireResync()
		} else {
			st.release(r)
		}
	}
}

// exemptKeysOf exempts from A the keys to which a replica has written values. Its deletes stay in
// effect, and so do its expired values, which act as deletes.
func (st *state) exemptKeysOf(r *replica) {
	for en := range r.log.After(0) {
		if u := en.Update; !st.actsAsDelete(u) {
			st.exempt(st.hasher.Key(u.Space, u.Key))
		}
	}
}

// actsAsDelete reports whether u is a tombstone or has expired.
func (st *state) actsAsDelete(u *model.Update) bool {
	return u.IsTombstone() || st.spaces[u.Space].isDead(u)
}

// deadThrough returns the version up to which this node has accepted a pruning of r. The retirement cannot tell,
// because it also records the later prunings to which this node has objected.
func (st *state) deadThrough(r *replica) clock.Version {
	if r.pruned {
		return r.version
	}
	return st.prunedVersion[r]
}

// retainsDead reports whether r retains an update that a pruning has declared dead.
func (st *state) retainsDead(r *replica) bool {
	return r.log.Len() > r.log.CountAfter(st.deadThrough(r))
}

func (st *state) clearPendingDrop(r *replica) {
	st.pendingDrops.remove(r)
	delete(st.prunedVersion, r)
}

// releasePruned removes the replicas without dead updates from st.pendingDrops, and releases those that were not revived.
func (st *state) releasePruned() {
	for _, r := range slices.Clone(st.pendingDrops) {
		switch {
		case st.retainsDead(r):
		case r.pruned:
			st.release(r)
		default:
			st.clearPendingDrop(r)
		}
	}
}

// dropPruned drops the updates that prunings have declared dead. That is put off until a resync, so that
// readers don't miss a key whose newer value has yet to arrive.
func (st *state) dropPruned(out *Output) {
	dropped := false
	for _, r := range st.pendingDrops {
		through := st.deadThrough(r)
		for _, en := range slices.Collect(r.log.After(0)) {
			if en.Update.Version > through {
				break
			}
			st.stats.Dead++
			st.stats.DeadBytes += uint64(bytesOf(en.Update))
			st.discardDead(r, en, out)
			if st.actsAsDelete(en.Update) {
				st.shadow(en.Update) // A might not cover the values that this update deleted
			}
			dropped = true
		}
	}
	st.releasePruned()
	if dropped {
		st.stats.Resets++
		st.suspectAllHoles()
	}
}

// withoutPruned returns a digest without the entries of pruned replicas. A peer still names those
// until it learns of the pruning.
func (st *state) withoutPruned(digest []DigestEntry) []DigestEntry {
	if st.retired.Len() == 0 || !slices.ContainsFunc(digest, func(d DigestEntry) bool { return st.isPruned(d.Replica) }) {
		return digest
	}
	return slices.DeleteFunc(slices.Clone(digest), func(d DigestEntry) bool { return st.isPruned(d.Replica) })
}
