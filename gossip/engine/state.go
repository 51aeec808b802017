package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// state is the replicated state: the log and the vectors of each replica, and the spaces with their
// models. It knows nothing about peers. An update is in the log, in its model, in the counts, and in
// the state hash, or in none of them.
type state struct {
	cfg       *Config
	time      *timekeeper
	hasher    *updates.Hasher
	stats     *Stats
	onRelease func(*replica) // called when a replica is released

	self        clock.Replica
	replicas    map[clock.Replica]*replica
	order       replicaList                // all replicas
	pruned      replicaList                // the pruned replicas that still retain updates
	lagging     replicaList                // the replicas that are behind their horizon, and some that were
	future      replicaList                // the replicas whose next update may be held because its timestamp is too far ahead
	futureSince time.Time                  // since when such an update has been held, or zero
	namesSeen   uint64                     // grows with each new replica, peer, and retirement
	lastLookup  *replica                   // caches the result of lookup
	behind      int                        // the number of replicas whose V is below H (R4)
	raised      map[*replica]clock.Version // how far open holes have raised H since the resync started; nil without a resync
	horizonBase *vector.Vector             // a lower bound on H, or nil; see horizonOf
	era         uint64                     // grows when V falls or a fork replaces an update; see forgetSuccessors
	changes     uint64                     // grows with every change of the digest
	digest      *vector.Vector             // the last result of snapshot
	held        []DigestEntry              // the held entries of digest
	changed     []*replica                 // the replicas whose entries in digest may be outdated

	heads        map[clock.Replica]clock.Version // the highest known versions of replicas that are not in replicas
	tooManyHeads bool                            // heads has reached MaxReplicas
	refused      map[clock.Replica]clock.Version // the latest rejected update of some replicas
	retired      members.Retirements
	census       members.Census // a component that changes the state of a node must touch it here

	spaces       map[string]*space
	spaceOrder   []*space // sorted by name
	lastSpace    *space   // caches the result of lookupSpace
	relayed      int      // the number of updates in spaces without a model
	recentWrites writeCache

	collectable collect.Queue[source] // dead updates, by the time that must be stable to collect them
	expiries    collect.Queue[source] // updates with a TTL, by expiry time
	collected   clock.Timestamp       // the time of the latest collected update
	floorRaises uint64                // counts the times that a floor has risen
	collecting  bool                  // some node may have collected a tombstone

	accounting accounting
	need       resyncNeed
	survey     survey
	dirtySince time.Time // meaningful while behind > 0

	journal       journal
	restoredAt    uint64    // the value of changes after restoring, or 0 if nothing was restored
	restoredUntil time.Time // until when the stored spaces may still get their models, or zero
}

func (st *state) isClean() bool { return st.behind == 0 && !st.needsResync() }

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
	st.census.Touch(id.Node)
	st.journal.touchFrom(r, unknownBounds)
	st.replicas[id] = r
	st.order.add(r)
	st.namesSeen++
	st.lastLookup = r
	return r
}

// advance sets V of r.
func (st *state) advance(r *replica, version clock.Version) {
	if r.version != version {
		st.changes++
		r.changedAt, r.advancedAt = st.time.hlc.Last(), st.changes
	}
	st.setBounds(r, version, r.horizon)
}

// raiseHorizon raises the horizon of r to at least version.
func (st *state) raiseHorizon(r *replica, version clock.Version) {
	if st.raised != nil {
		st.raised[r] = max(st.raised[r], version)
	}
	st.setBounds(r, r.version, max(r.horizon, version))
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
		if st.behind--; st.behind == 0 {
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
	r.notifyCensus(&st.census)
}

// integrate applies an update of r to its model. Unless the update is redundant or unauthorized, it
// is retained, and the updates that it supersedes are dropped.
func (st *state) integrate(r *replica, s *space, o updates.Hashed, out *Output) {
	u := o.Update
	if st.cfg.Rights != nil && st.cfg.Rights.Refuses(u) {
		st.stats.Unauthorized++
		r.supersededElsewhere = max(r.supersededElsewhere, u.Version)
		return
	}
	if s.model != nil {
		if st.isShadowed(s, u) {
			r.supersededElsewhere = max(r.supersededElsewhere, u.Version)
			return
		}
		effect := s.model.Apply(u)
		if effect.Redundant {
			if st.needsResync() && u.IsTombstone() && u.Context.Len() > 0 {
				st.shadow(u)
				st.discardReplaced(s, u, out)
			}
			r.supersededElsewhere = max(r.supersededElsewhere, u.Version)
			return
		}
		for _, d := range effect.Superseded {
			st.dropSuperseded(s, d, r, u)
		}
		s.emitChange(u, effect.Superseded, out)
	}
	r.log.Insert(o, st.hasher)
	st.journal.add(u)
	r.notifyCensus(&st.census)
	countUpdate(s, o, +1)
	if s.model == nil {
		st.relayed++
	}
	st.enqueue(r, u)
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
	countUpdate(s, o, -1)
	if s.model == nil {
		st.relayed--
	}
	r.supersededElsewhere = max(r.supersededElsewhere, u.Version)
	r.changedAt = st.time.hlc.Last()
	r.notifyCensus(&st.census)
}

// countUpdate adds an update to the counters and hashes of its space (sign +1), or subtracts it
// (-1).
func countUpdate(s *space, o updates.Hashed, sign int) {
	u := o.Update
	bytes := int64(sign) * bytesOf(u)
	s.updates += sign
	s.bytes += bytes
	switch {
	case u.IsTombstone():
		s.tombstones += sign
		s.tombstoneBytes += bytes
		s.deadBytes += bytes
	case s.hasExpired(u):
		s.expired += sign
		s.deadBytes += bytes
	case u.Expires != 0:
		s.expiring += sign
	}
	with := Hash.Plus
	if sign < 0 {
		with = Hash.Minus
	}
	s.fullHash = with(s.fullHash, o.Member)
	if !u.Collectable() { // nodes drop collectable updates at different times
		s.hash = with(s.hash, o.Member)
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
	if final, ok := st.final(d.Replica); ok && d.Version > final || st.isPruned(d.Replica) {
		return true
	}
	r := st.lookup(d.Replica)
	return r != nil && r.version >= d.Version
}

// discard removes a retained update from the log and from its model, without a replacement.
func (st *state) discard(r *replica, en updates.Entry, out *Output) {
	s := st.spaces[en.Update.Space]
	if s.model != nil {
		s.model.Discard(en.Update)
		s.emitChange(nil, []*model.Update{en.Update}, out)
	}
	st.removeFromLog(s, r, en.Update)
}

// snapshot returns this node's vector for digests. Its cost depends on how many replicas have
// changed since the last call.
func (st *state) snapshot(now time.Time) *vector.Vector {
	if len(st.changed) == 0 {
		return st.digest
	}
	slices.SortFunc(st.changed, func(a, b *replica) int { return a.id.Compare(b.id) })
	var diff, held []DigestEntry
	at, rest := st.time.clusterTime(now), st.changed[:0]
	for i, r := range st.changed {
		d := DigestEntry{Entry: clock.Entry{Replica: r.id}}
		if r.inChanged = false; i > 0 && st.changed[i-1].id == r.id {
			continue // it was released and added again
		}
		if r = st.replicas[r.id]; r != nil && !r.pruned {
			r.arrivals.Record(r.version, at)
			if d.Version, d.Held = r.version, st.isHeld(now, r); d.Held {
				held = append(held, d)
			}
		}
		diff = append(diff, d)
		if r != nil && r.isWaiting() { // the hold can end by time alone
			r.inChanged, rest = true, append(rest, r)
		}
	}
	clear(st.changed[len(rest):])
	st.changed, st.held, st.digest = rest, held, st.digest.With(diff)
	return st.digest
}

// markChanged records that the entry of r may differ in the next snapshot.
func (st *state) markChanged(r *replica) {
	if !r.inChanged {
		r.inChanged, st.changed = true, append(st.changed, r)
	}
}

// exceptions returns the replicas whose horizon is above the vector (R4).
func (st *state) exceptions() []clock.Entry {
	if st.behind == 0 {
		return nil
	}
	st.lagging = slices.DeleteFunc(st.lagging, func(r *replica) bool { return !r.isBehind() })
	all := make([]clock.Entry, len(st.lagging))
	for i, r := range st.lagging {
		all[i] = clock.Entry{Replica: r.id, Version: r.horizon}
	}
	return all
}
