package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/links"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// A replica is the engine's state for one incarnation of a node.
//
// The incarnation numbers its updates 1, 2, 3, and so on. Six fields say what this node knows of
// that sequence:
//
//   - version (V) is how far this node has come. Each update up to V was applied or skipped as a
//     hole, and the log has none above V. V falls only when this node takes updates back, in
//     [state.retract] and [state.refetchAfter].
//   - horizon (H) is how far V must come before this node can trust the holes that it has skipped,
//     in this replica or any other. H may be on either side of V. While V < H, the node is dirty.
//   - accounted (A) is how far absence is proof: an update up to A that is not in the log is dead,
//     with the exceptions in [state.isDead]. A <= V always holds. A catches up with V when the node
//     is clean. A resync with a clean peer, or the revival of a pruned replica, can also raise it.
//   - floor is how far a hole may stand for a collected tombstone. A peer whose V is lower may have
//     missed a delete, and accepts such a hole only in a resync. The floor can exceed V, because a
//     resync adopts the sender's floor before it applies the batch.
//   - head is the highest version that is known to exist, so V <= head. Raising H raises the head
//     too, but the head can fall again, as when the incarnation is retired.
//   - supersededElsewhere (E) is the version up to which a hole may have a cause other than a
//     later update of this replica. Above E, the replica's own updates close every hole, so a batch
//     that must leave no hole open needs nothing from other replicas. Only the sender uses E, and
//     too high a value is safe.
//
// For example, this node is clean, and has versions 1 to 3 of replica x. Then x writes a key as
// version 4, another key as 5, and deletes the first key as 6, which supersedes 4:
//
//	                                             V  H  A  floor  head  E  log
//	at first                                     3  0  3  0      3     0  1-3
//	a peer's digest lists version 6              3  0  3  0      6     0  1-3
//	its batch skips 4, and has room only for 5   5  6  3  0      6     5  1-3, 5
//	the next batch brings 6                      6  6  6  0      6     5  1-3, 5, 6
//	the tombstone is collected                   6  6  6  6      6     6  1-3, 5
//
// In the third row, the node has neither 4 nor its replacement. It is dirty, and A stays at 3, so
// that a repair can still bring 4 if 6 is lost. In the last row, nothing of the key is left, but A
// proves that 4 is dead if a stale peer offers it.
//
// There may be thousands of replicas, so the fields are ordered to avoid padding.
type replica struct {
	id                  clock.Replica
	version             clock.Version    // V: everything up to here is known
	horizon             clock.Version    // H: V must reach this to explain the open holes; see horizonOf
	floor               clock.Version    // a hole up to here may stand for a collected tombstone
	accounted           clock.Version    // A: an update up to here that is not retained is dead
	head                clock.Version    // the highest version that is known to exist
	supersededElsewhere clock.Version    // the highest version dropped for any reason but a later update of this replica
	log                 updates.Log      // the retained updates, all at or below V
	replaced            *eraReplacements // nil if none of its updates was superseded
	arrivals            pack.Arrivals
	changedAt           clock.Timestamp // when V or the log last changed
	advancedAt          uint64          // state.changes when V last changed
	streamedAt          time.Duration   // when its writer's link last delivered updates; see broadcaster.origin
	live                links.Replica   // represents the replica in package links
	hold                lazy[holdState]
	journalIndex        int32 // 1 plus its index in journal.replicas, or 0 if it is not there
	pruned              bool  // it was pruned, but retains updates until the next resync (R13)
	acceptFuture        bool  // its next update is accepted although its timestamp is too far ahead
	inChanged           bool  // it is in state.changed
	unaccounted         bool  // it is in accounting.pending
	streamed            bool  // its writer's link has had no gap since streamedAt
	watched             bool  // the census must be told of its next change
}

// holdState says why the next update of a replica is held.
type holdState struct {
	until      time.Time       // the end of the hold, or zero
	dependency clock.Dot       // if not zero, the hold also ends when this update is known
	futureTime clock.Timestamp // the update's timestamp if that is too far ahead, or 0
	claim      futureClaim     // about the versions above V
	mustWait   bool            // the hold lasts until futureTime is near, however long that takes

	refetchedFor clock.Dot // the dependency that a resent update still lacked; see reviewWait
}

// replicaOf returns the replica whose field live is r.
func replicaOf(r *links.Replica) *replica { return r.State.(*replica) }

// Known and IsFor serve package links. ID serves package collect.
func (r *replica) Known() clock.Version { return r.version }

func (r *replica) IsFor(peer string) bool { return r.id.Node != peer && !r.pruned }

func (r *replica) ID() clock.Replica { return r.id }

func (r *replica) String() string { return r.id.String() }

func (r *replica) isBehind() bool { return r.version < r.horizon }

// noteHole records that a version up to this one is missing for some reason other than a later
// update of r.
func (r *replica) noteHole(version clock.Version) {
	r.supersededElsewhere = max(r.supersededElsewhere, version)
}

// isWaiting reports whether the next update of r has arrived, and was held.
func (r *replica) isWaiting() bool {
	hold := r.hold.ptr
	return hold != nil && (hold.futureTime > 0 || !hold.until.IsZero())
}

// futureTime returns the timestamp that must be acceptable before more updates of r are applied, or
// 0 if there is none.
func (r *replica) futureTime() clock.Timestamp {
	hold := r.hold.get()
	if hold.claim.version > r.version {
		return max(hold.futureTime, hold.claim.hlc)
	}
	return hold.futureTime
}

// notifyCensus tells the census that r is changing, if it is watching r.
func (r *replica) notifyCensus(c *members.Census) {
	if r.watched {
		r.watched = false
		c.Touch(r.id.Node)
	}
}

// watchReplicas makes the next change to any of a node's replicas touch the census, except for
// changes to steady, which cannot affect a view.
func (st *state) watchReplicas(node string, steady clock.Replica) {
	for _, r := range st.order.ofNode(node) {
		r.watched = r.id != steady
	}
}

// A replicaList is sorted by ID.
type replicaList []*replica

func (l replicaList) search(id clock.Replica) (int, bool) {
	return slices.BinarySearchFunc(l, id, func(r *replica, id clock.Replica) int { return r.id.Compare(id) })
}

// add adds a replica, in place of any with the same ID.
func (l *replicaList) add(r *replica) {
	if i, ok := l.search(r.id); ok {
		(*l)[i] = r
	} else {
		*l = slices.Insert(*l, i, r)
	}
}

func (l *replicaList) remove(r *replica) {
	if i, ok := l.search(r.id); ok {
		*l = slices.Delete(*l, i, i+1)
	}
}

// ofNode returns the part of the list with the incarnations of a node.
func (l replicaList) ofNode(node string) replicaList {
	from, _ := l.search(clock.Replica{Node: node})
	to := from
	for to < len(l) && l[to].id.Node == node {
		to++
	}
	return l[from:to]
}

// lookup returns a replica, or nil. It writes to a cache, so concurrent readers must not call it.
func (st *state) lookup(id clock.Replica) *replica {
	if st.lastLookup != nil && st.lastLookup.id == id {
		return st.lastLookup
	}
	r := st.replicas[id]
	if r != nil {
		st.lastLookup = r
	}
	return r
}

// getOrAddReplica returns a replica, and adds it if necessary. It returns nil if MaxReplicas has
// been reached, or the replica was pruned (R13).
func (st *state) getOrAddReplica(id clock.Replica) *replica {
	if r := st.lookup(id); r != nil {
		return r
	}
	if len(st.order) >= st.cfg.MaxReplicas || st.isPruned(id) {
		return nil
	}
	head := st.heads[id]
	delete(st.heads, id)
	return st.addReplica(id, head)
}

func (st *state) addReplica(id clock.Replica, head clock.Version) *replica {
	r := &replica{id: id, head: head}
	r.live.State = r
	st.census.Touch(id.Node)
	st.journal.touchFrom(r, unknownBounds)
	st.replicas[id] = r
	st.order.add(r)
	st.namesSeen++
	st.lastLookup = r
	return r
}

// release forgets a replica.
func (st *state) release(r *replica) {
	st.setBounds(r, r.version, r.version) // stop waiting for its horizon, and refresh its digest entry
	st.order.remove(r)
	st.clearPendingDrop(r)
	st.future.remove(r)
	st.horizonBase = st.horizonBase.Without(r.id)
	st.onRelease(r)
	delete(st.replicas, r.id)
	if st.lastLookup == r {
		st.lastLookup = nil
	}
}

// versionOf returns V of a replica, or 0 if it is unknown.
func (st *state) versionOf(id clock.Replica) clock.Version {
	if r := st.lookup(id); r != nil {
		return r.version
	}
	return 0
}

// lastEpoch returns the highest epoch of a node from which this node has updates, or 0.
func (st *state) lastEpoch(node string) uint64 {
	for _, r := range slices.Backward(st.order.ofNode(node)) {
		if r.version > 0 {
			return r.id.Epoch
		}
	}
	return 0
}

// entryOf returns this node's digest entry for a replica.
func (st *state) entryOf(id clock.Replica) DigestEntry {
	d := DigestEntry{Entry: clock.Entry{Replica: id}}
	if r := st.lookup(id); r != nil {
		d.Version = r.version
	}
	return d
}

// isKnown reports whether the vector covers an update, or the update no longer counts (R13).
func (st *state) isKnown(d clock.Dot) bool {
	final, ok := st.final(d.Replica)
	afterFinal := ok && d.Version > final
	if afterFinal || st.isPruned(d.Replica) {
		return true
	}
	r := st.lookup(d.Replica)
	return r != nil && r.version >= d.Version
}

// hasSeen implements [Engine.HasSeen].
func (st *state) hasSeen(d clock.Dot) (seen, void bool) {
	if st.isPruned(d.Replica) {
		p, _ := st.retired.Pruning(d.Replica)
		return d.Version <= p.Version && st.isClean(), d.Version > p.Version
	}
	if final, retired := st.final(d.Replica); retired && d.Version > final {
		return false, true
	}
	r := st.replicas[d.Replica] // lookup is not safe for concurrent readers
	return r != nil && r.version >= d.Version && (d.Replica == st.self || st.isClean()), false
}

// advance sets V of r.
func (st *state) advance(r *replica, version clock.Version) {
	if r.version != version {
		st.changes++
		r.changedAt, r.advancedAt = st.time.hlc.Last(), st.changes
	}
	st.setBounds(r, version, r.horizon)
}

// setBounds sets V and H of r, and updates everything that is derived from them.
func (st *state) setBounds(r *replica, version, horizon clock.Version) {
	if version < r.version {
		horizon = max(horizon, st.horizonBase.Version(r.id))
	}
	switch behind := version < horizon; {
	case behind == r.isBehind():
	case behind:
		st.behind++
		st.lagging.add(r)
	default:
		st.behind--
		if st.behind == 0 {
			st.lagging = nil
		}
	}
	if horizon < r.horizon {
		st.horizonBase = st.horizonBase.Without(r.id)
	}
	r.watched = r.watched || version < r.version
	st.touch(r)
	r.version, r.horizon = version, horizon
	st.setAccounted(r, r.accounted)
	r.head = max(r.head, version, horizon)
	st.markChanged(r)
}

// touch must be called before the bounds of r change, or before r is released.
func (st *state) touch(r *replica) {
	st.journal.touch(r)
	r.notifyCensus(st.census)
}

// snapshot returns this node's vector for digests. Its cost depends on how many replicas have
// changed since the last call.
func (st *state) snapshot(now time.Time) *vector.Vector {
	if len(st.changed) == 0 {
		return st.digest
	}

	// Sort first, which puts the entries in the vector's order, and duplicates next to each other.
	slices.SortFunc(st.changed, func(a, b *replica) int { return a.id.Compare(b.id) })
	var diff, held []DigestEntry
	at := st.time.clusterTime(now)
	rest := st.changed[:0]
	for i, r := range st.changed {
		d := DigestEntry{Entry: clock.Entry{Replica: r.id}}
		r.inChanged = false
		if i > 0 && st.changed[i-1].id == r.id {
			continue // it was released and added again
		}

		// Use the current replica with this ID. One that is released or pruned gets version 0.
		r = st.replicas[r.id]
		if r != nil && !r.pruned {
			r.arrivals.Record(r.version, at)
			d.Version = r.version
			d.Held = st.isHeld(now, r)
			if d.Held {
				held = append(held, d)
			}
		}
		diff = append(diff, d)
		if r != nil && r.isWaiting() { // the hold can end by time alone
			r.inChanged = true
			rest = append(rest, r)
		}
	}

	// Only the waiting replicas stay listed for the next call.
	clear(st.changed[len(rest):])
	st.changed = rest
	st.held = held
	st.digest = st.digest.With(diff)
	return st.digest
}

// markChanged records that the entry of r may differ in the next snapshot.
func (st *state) markChanged(r *replica) {
	if !r.inChanged {
		r.inChanged, st.changed = true, append(st.changed, r)
	}
}

// withoutHeld returns own, the latest snapshot, without its Held flags.
func (st *state) withoutHeld(own *vector.Vector) *vector.Vector {
	held := slices.Clone(st.held)
	for i := range held {
		held[i].Held = false
	}
	return own.With(held)
}

// recordHead records that a replica has written up to a version, whether or not this node has those
// updates (R7).
func (st *state) recordHead(id clock.Replica, version clock.Version) {
	if version == 0 {
		return
	}
	if st.isRetired(id) {
		final, ok := st.final(id)
		if !ok || st.isPruned(id) {
			return // missing updates of this replica are not awaited
		}
		version = min(version, final)
	}
	if r := st.lookup(id); r != nil {
		if version > r.head {
			st.touch(r)
			r.head = version
		}
		return
	}
	if _, ok := st.heads[id]; !ok && len(st.heads) >= st.cfg.MaxReplicas {
		st.tooManyHeads = true
		return
	}
	if version > st.heads[id] {
		st.heads[id] = version
		st.journal.head(id)
	}
}

// recordHeads calls recordHead for each entry of a digest.
func (st *state) recordHeads(digest []DigestEntry) {
	if len(digest) < len(st.order)/8 {
		for _, d := range digest {
			st.recordHead(d.Replica, d.Version)
		}
		return
	}
	i := 0
	for _, d := range digest {
		for i < len(st.order) && st.order[i].id.Compare(d.Replica) < 0 {
			i++
		}
		if st.retired.Len() == 0 && i < len(st.order) && st.order[i].id == d.Replica {
			if r := st.order[i]; d.Version > r.head {
				st.touch(r)
				r.head = d.Version
			}
		} else {
			st.recordHead(d.Replica, d.Version)
		}
	}
}

// forgetHeads forgets the updates that are known to exist but have not arrived: those of unknown
// replicas, and those of the named nodes' replicas for which isCurrent is false.
func (st *state) forgetHeads(nodes []string, isCurrent func(*replica) bool) {
	for _, node := range nodes {
		for _, r := range st.order.ofNode(node) {
			if !isCurrent(r) {
				st.touch(r)
				r.head = r.version
			}
		}
	}
	for id := range st.heads { // order: Changes sorts them
		st.journal.head(id)
	}
	clear(st.heads)
}

// A candidate is a replica of which a peer lacks updates.
type candidate struct {
	replica *replica
	from    clock.Version // the peer's version
}

// missingFrom returns what a peer with the given vector lacks: for each replica, the updates above the
// peer's version (paper, §3). It skips the replicas that the peer has marked as held.
func (st *state) missingFrom(now time.Time, theirs *vector.Vector) []candidate {
	var all []candidate
	for d, own := range vector.Differences(theirs, st.snapshot(now)) {
		if !d.Held && d.Version < own.Version {
			all = append(all, candidate{st.lookup(d.Replica), d.Version})
		}
	}
	return all
}

// missingOrHeld is like [state.missingFrom], but includes the replicas that are marked as held.
func (st *state) missingOrHeld(now time.Time, theirs *vector.Vector) []candidate {
	var all []candidate
	for d, own := range vector.Differences(theirs, st.snapshot(now)) {
		if d.Version < own.Version {
			all = append(all, candidate{st.lookup(d.Replica), d.Version})
		}
	}
	return all
}

// requested returns the candidates that a PULL names.
func (st *state) requested(wanted []DigestEntry) []candidate {
	var all []candidate
	for _, d := range wanted {
		if r := st.lookup(d.Replica); r != nil && d.Version < r.version && !r.pruned {
			all = append(all, candidate{r, d.Version})
		}
	}
	return all
}

// isObsolete reports whether a candidate has nothing left to send, because its replica was pruned
// or retracted in the meantime.
func (st *state) isObsolete(c candidate) bool {
	return c.replica.pruned || st.lookup(c.replica.id) != c.replica || c.from >= c.replica.version
}
