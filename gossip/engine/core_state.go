package engine

import (
	"fmt"
	"math"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// state is the replicated state: the log and the vectors of each replica, and the spaces with their
// models. It knows nothing about peers. An update is in the log, in its model, in the counts, and in
// the state hash, or in none of them.
//
// The comment on [replica] explains the versions V, H, and A, with an example. Across replicas,
// these invariants hold between calls to the engine, and [Engine.Check] verifies them:
//
//   - behind is the number of replicas with V < H, and lagging includes all of them.
//   - digest has the V of each replica, unless that replica is pruned or is listed in changed.
//   - horizonBase is at most the larger of a replica's version and horizon fields, so those two
//     fields are enough to tell whether the replica is behind.
//   - In a space with a model, no retained update supersedes another with the same key.
//
// The node is clean if behind is 0 and it needs no resync. That is a property of the whole state,
// because an update of one replica can supersede that of another. So a single replica that is
// behind keeps A from following V in all of them.
//
// Other components read these fields, but only the methods of state assign to them, or to the
// fields of a replica or a space. Each mechanism has its methods in one file:
//
//	core_replica.go        the replicas, their version vector, and their heads
//	core_apply.go          applying batches, and holding updates; core_deps.go has their dependencies
//	core_holes.go          the horizon
//	confirm_intact.go      the writers that a dirty node can acknowledge
//	repair_doubts.go       the holes that remain when a horizon is given up
//	repair_accounting.go   the accounted vector, the need for a resync, and shadows
//	collect_tombstones.go  dropping tombstones; collect_queues.go has those that are waiting
//	collect_pruning.go     retiring and dropping incarnations
//	space_expiry.go        updates with a TTL
//	space.go               spaces and their limits; space_attach.go and space_filling.go have their models
//	store_journal.go       recording changes for the store; store_restore.go loads them
type state struct {
	cfg       *Config
	time      *timekeeper
	hasher    *updates.Hasher
	stats     *Stats
	census    *members.Census // notified of each change to a node's replicas or retirement
	onRelease func(*replica)
	onRewind  func()

	self          clock.Replica
	replicas      map[clock.Replica]*replica
	order         replicaList                // all replicas
	pendingDrops  replicaList                // the pruned or revived replicas that still retain updates that a pruning declared dead
	prunedVersion map[*replica]clock.Version // the version of the pruning, for the revived replicas among those
	lagging       replicaList                // the replicas that are behind their horizon, and some that were
	future        replicaList                // the replicas whose next update may be held because its timestamp is too far ahead
	futureSince   time.Time                  // since when such an update has been held, or zero
	namesSeen     uint64                     // grows with each new replica and retirement
	lastLookup    *replica                   // caches the result of lookup
	behind        int                        // the number of replicas whose V is below H
	raised        map[*replica]clock.Version // how far open holes have raised H since trackRaises; nil if that is off
	horizonBase   *vector.Vector             // a lower bound on H, or nil; see horizonOf
	era           uint64                     // grows when V falls or a fork replaces an update; see forgetSuccessors
	changes       uint64                     // grows with every change of the digest
	digest        *vector.Vector             // the last result of snapshot
	held          []DigestEntry              // the held entries of digest
	changed       []*replica                 // the replicas whose entries in digest may be outdated

	heads         map[clock.Replica]clock.Version // the highest known versions of replicas that are not in replicas
	tooManyHeads  bool                            // heads has reached MaxReplicas
	headsOutdated bool                            // a retirement has changed since trimHeads
	refused       map[clock.Replica]clock.Version // the latest rejected update of some replicas
	retired       members.Retirements

	relayObjections uint64 // counts the prunings that this node has refused because it relays their updates

	spaces        map[string]*space
	spaceOrder    []*space // sorted by name
	lastSpace     *space   // caches the result of lookupSpace
	peersHaveData bool     // a peer has named a model that is not a presence type
	relayed       int      // the number of updates in spaces without a model
	recentWrites  writeCache

	discardingDead *model.Update // set during discardDead
	expiredNotice  model.Update  // reused by prepareForExpired
	edits          editMarker

	collectable deadQueues
	expiries    collect.Queue[source] // updates with a TTL, by expiry time
	split       expirySplit
	collected   clock.Timestamp // the time of the latest collected update
	floorRaises uint64          // counts the times that a floor has risen
	collecting  bool            // some node may have collected a tombstone

	newestCollected clock.Timestamp // the latest time at which a collected update was written
	lateArrivals    uint64          // counts the updates that a collected one might have hidden

	accounting accounting
	need       resyncNeed
	intact     intactWriters
	doubts     *message.Doubts // nil if there are none
	dirtySince time.Time       // meaningful while behind > 0

	// dirtySpell is a counter that increases with each new reason for a resync, and whenever the node is found to be
	// clean. A survey is valid only while the counter is unchanged. For example, a node that has resynced with b and
	// then drops a damaged update must resync with b again.
	dirtySpell uint64

	journal    journal
	restored   bool   // the state was loaded from a store
	restoredAt uint64 // the value of changes after that, not counting local writes

	restoredEpoch uint64 // the epoch of the incarnation that stored the state, or 0
}

// newState returns a state without replicas or spaces. The state calls onRelease when it forgets a
// replica, and onRewind when it takes back updates that its vector has covered.
func newState(
	cfg *Config, tk *timekeeper, hasher *updates.Hasher, stats *Stats, census *members.Census, onRelease func(*replica), onRewind func(),
) state {
	return state{
		cfg: cfg, time: tk, hasher: hasher, stats: stats, census: census, onRelease: onRelease, onRewind: onRewind,
		self: cfg.Self, replicas: map[clock.Replica]*replica{}, heads: map[clock.Replica]clock.Version{},
		digest: new(vector.Vector), spaces: map[string]*space{}, prunedVersion: map[*replica]clock.Version{},
		journal: journal{on: cfg.Persist}, accounting: accounting{generation: 1},
	}
}

func (st *state) isClean() bool { return st.behind == 0 && !st.needsResync() }

// switchTo makes this node write as another replica from now on.
func (st *state) switchTo(next clock.Replica) {
	st.self = next
	st.census.Touch(next.Node)
}

// applyOwn integrates new updates of self, this node's replica, whose versions follow its last one.
func (st *state) applyOwn(self *replica, s *space, all []*model.Update, out *Output) {
	unchanged := st.changes == st.restoredAt
	for i, u := range all {
		st.advance(self, u.Version)
		st.edits.mark(s, all[i:])
		st.integrate(self, s, st.hasher.Hash(u), out)
		st.recordWrite(u)
	}
	st.edits.end()

	if unchanged { // local writes don't count as changes for hasModelState
		st.restoredAt = st.changes
	}
}

// integrate applies an update of r to its model, retains it, and drops the updates that it
// supersedes. There are three reasons not to retain it, and each leaves a hole:
//
//   - It is unauthorized.
//   - A shadow supersedes it. The model does not hold shadows, so it would accept the update, and
//     bring back a deleted value; see [state.shadow].
//   - It is redundant, because a retained update supersedes it.
func (st *state) integrate(r *replica, s *space, o updates.Hashed, out *Output) {
	s.retainer.prepare(&o)
	u := o.Update

	// Check the writer's rights before the model sees u. V covers u in any case, so an
	// update that is not retained leaves a hole.
	if st.cfg.Rights != nil && st.cfg.Rights.Refuses(u) {
		st.stats.Unauthorized++
		r.noteHole(u.Version)
		return
	}

	// A collected update may have superseded u. Peers that still have that update then reject u,
	// while this node accepts it. Audits find such differences, and lateArrivals keeps them
	// running.
	if u.Time <= st.newestCollected {
		st.lateArrivals++
	}
	isOverdue := u.Expires != 0 && st.arrivesExpired(r, s, u)

	// The model goes before the log, because it decides whether u is retained. A space without a
	// model is only relayed, and cannot tell which updates supersede which.
	if s.model != nil {
		// A pending expiry must finish before the model changes.
		st.finishExpiry(s, out)

		// Check the shadows before applying u, or readers could see a deleted value.
		if st.isShadowed(s, u) {
			r.noteHole(u.Version)
			return
		}

		// Warn the model of an expired update before applying it, or readers that take no lock
		// could see its value.
		if isOverdue {
			st.prepareForExpired(s, u, out)
		}
		effect := s.retainer.apply(&o)
		if effect.Redundant {
			st.applyContextOf(r, s, u, out)
			r.noteHole(u.Version)
			return
		}

		// The model has dropped what u supersedes. Make the logs agree, and tell the watches.
		for _, d := range effect.Superseded {
			st.dropSuperseded(s, d, r, u)
		}
		shown := u
		if isOverdue {
			shown = nil
		}
		s.emitChange(shown, effect.Superseded, out)
	} else if s.filling != nil && st.isShadowed(s, u) {
		// The model that is being filled would get u later, but can already compare it with the
		// shadows. A space that is only relayed has no model to ask.
		r.noteHole(u.Version)
		return
	}

	// Retain u. The log, the journal, and the counts change together.
	r.log.Insert(o, st.hasher)
	st.journal.add(&o)
	r.notifyCensus(st.census)
	s.count(o, +1)
	if s.model == nil {
		st.relayed++
		s.lastWriter = r.id.Node
		s.isTrimmed = false // u may be dead, or supersede others, which only a new trim can tell
		if s.filling != nil {
			st.addToFilling(s, r, u)
		}
		return
	}

	// Queue u for collection or expiry. Expiry works from the queue, so it comes last.
	st.enqueue(r, u)
	if isOverdue {
		st.expireThrough(u.Expires, math.MaxInt, nil) // only u is left to expire, and no watch has seen it
	}
}

// dropSuperseded removes u from the log, because by, an update of author, has superseded it.
//
// If by has a shorter context than u, its writer knew that all members had applied u. The hole that
// u leaves is then like that of a collected tombstone: a node that restarts without u may have the
// updates that u superseded (R9). And if this node was not a member at the time, those updates may
// still arrive here.
func (st *state) dropSuperseded(s *space, u *model.Update, author *replica, by *model.Update) {
	r := st.lookup(u.Replica)
	if r == nil {
		panic(fmt.Sprintf("engine: the model of %q superseded %v, which is not retained", u.Space, u.Dot))
	}

	// removeFromLog raises supersededElsewhere for every hole. That is undone below if a later
	// update of r fully replaces u, because a peer then needs no other replica to close the hole.
	elsewhere := r.supersededElsewhere
	st.removeFromLog(s, r, u)
	if !supersedesAsMuch(by, u) {
		st.liftFloor(r, u.Version)
		if st.lacksSome(u.Context, by.Context) {
			st.requireResync()
			st.shadow(u)
		} else if st.needsResync() && u.IsTombstone() {
			st.shadow(u) // a resync may still deliver updates that V covers but A does not
		}
		return
	}
	if author == r && by.Version > u.Version {
		r.supersededElsewhere = elsewhere
	}
	r.replacedIn(st.era).add(u.Version, author, by.Version, len(st.order))
}

// lacksSome reports whether context covers a version that neither this node nor other covers.
func (st *state) lacksSome(context, other clock.Vector) bool {
	for r, v := range context.All() {
		if v > st.versionOf(r) && v > other.Version(r) && !st.isPruned(r) {
			return true
		}
	}
	return false
}

// supersedesAsMuch reports whether by, which has superseded u, also supersedes everything that u
// does.
func supersedesAsMuch(by, u *model.Update) bool {
	if u.Context.Len() == 0 {
		return true
	}
	c := by.Context.Compare(u.Context)
	return c == clock.After || c == clock.Equal
}

// removeFromLog removes u from the log of r and from the counters of s, but not from the model.
func (st *state) removeFromLog(s *space, r *replica, u *model.Update) {
	o, ok := r.log.RemoveUpdate(u, st.hasher)
	if !ok {
		panic(fmt.Sprintf("engine: update %v of %q is not retained", u.Dot, u.Space))
	}
	st.journal.drop(u.Dot)
	s.count(o, -1)
	if s.model == nil {
		st.relayed--
	}
	r.noteHole(u.Version)
	r.changedAt = st.time.hlc.Last()
	r.notifyCensus(st.census)
}

// discard removes a retained update from the log and from its model, without a replacement. The
// argument out may be nil if the space is only relayed.
func (st *state) discard(r *replica, en updates.Entry, out *Output) {
	st.forgetIntact()
	s := st.spaces[en.Update.Space]
	if s.model != nil {
		st.finishExpiry(s, out)
		s.model.Discard(en.Update)
		s.emitChange(nil, []*model.Update{en.Update}, out)
	} else if s.filling != nil {
		s.filling.remove(en.Update)
	}
	st.removeFromLog(s, r, en.Update)
}

// discardDead discards an intact update that other nodes no longer retain; see [HostRules.IsDiscardedByOthers].
func (st *state) discardDead(r *replica, en updates.Entry, out *Output) {
	st.discardingDead = en.Update
	st.discard(r, en, out)
	st.discardingDead = nil
}

// reapply puts a retained update back into a model that has lost it. That has no other effect,
// because no retained update supersedes another (I9).
func (st *state) reapply(s *space, u *model.Update, out *Output) {
	st.stats.Damaged++
	s.model.Discard(u)
	s.model.Apply(u)
	s.emitChange(u, []*model.Update{u}, out) // watches have reported it before
}
