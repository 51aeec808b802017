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
	onRelease func(*replica) // called when a replica is forgotten

	self        clock.Replica
	replicas    map[clock.Replica]*replica
	order       replicaList                // all replicas
	pruned      replicaList                // those that have vanished, and are not forgotten yet
	lagging     replicaList                // those that are behind their horizon, and some that were
	future      replicaList                // those whose next update may be held because its timestamp is too far ahead
	futureSince time.Time                  // since when such an update has been held, or zero
	namesSeen   uint64                     // grows with each replica, peer and retirement that is new
	lastLookup  *replica                   // of the latest lookup
	behind      int                        // replicas whose vector is below their horizon; 0 means clean (R4)
	raised      map[*replica]clock.Version // what open holes raised H to since the latest resync began; nil: nobody asks
	horizonBase *vector.Vector             // H is at least this, whatever replicas and raised say; nil: they say all
	era         uint64                     // grows when updates are taken back: only then does the vector fall
	changes     uint64                     // grows with every change of the vector
	digest      *vector.Vector             // what snapshot returned last
	held        []DigestEntry              // its entries that are held
	changed     []*replica                 // which may have other entries now

	heads        map[clock.Replica]clock.Version // of replicas that nothing is known of but that they exist
	tooManyHeads bool                            // there were too many heads
	refused      map[clock.Replica]clock.Version // updates that came and were not taken, of a few replicas
	retired      members.Retired
	census       members.Census // of all nodes; a component that changes something about a node touches it here

	spaces       map[string]*space
	spaceOrder   []*space // ascending by name
	lastSpace    *space   // of the latest lookupSpace
	relayed      int      // updates in spaces without a model
	recentWrites writeCache

	collectable collect.Queue[*replica] // what waits to be collected, by the time that must be stable
	expiries    collect.Queue[*replica] // what will expire, by when it does
	collected   clock.Timestamp         // up to here something was collected
	floorRaises uint64                  // how often a floor rose
	collecting  bool                    // somebody may have collected something

	accounting accounting
	need       resyncNeed
	survey     survey
	dirtySince time.Time // meaningful while behind > 0

	journal       journal
	restoredAt    uint64    // changes, when all was restored; 0: nothing was
	restoredUntil time.Time // until then models may be missing that the node had before; zero: it had none
}

func (st *state) isClean() bool { return st.behind == 0 && !st.needsResync() }

// lookup returns the state of a replica, nil when there is none.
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

// getOrAddReplica returns the state of a replica and makes it if need be; nil when the
// limit of replicas is reached, or it has vanished (R13).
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

// addReplica makes the state of a replica of which there is none.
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

// setBounds sets V and H of r and keeps count of what is behind the horizon.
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

// touch notes that bounds of r are about to move, or that it is forgotten.
func (st *state) touch(r *replica) {
	st.journal.touch(r)
	r.notifyCensus(&st.census)
}

// integrate lets the model see u, an update of r, retains it if it counts, and
// drops what it supersedes.
func (st *state) integrate(r *replica, s *space, o updates.Owned, out *Output) {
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

// dropSuperseded takes an update of a space out of the log that another one, of author, made redundant.
//
// If by does not hide all that u did, its writer knew that all members have applied u. So the hole
// that u leaves is like one of what was collected: who restarts without u may have what u hid (R9).
// And if this node was no member then, that may still come here.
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

// lacksSome reports whether something in a context is not known here, and not in another one.
func (st *state) lacksSome(context, other clock.Vector) bool {
	for r, v := range context.All() {
		if v > st.versionOf(r) && v > other.Version(r) && !st.isPruned(r) {
			return true
		}
	}
	return false
}

// supersedesAsMuch reports whether an update supersedes all that one does which it has superseded.
func supersedesAsMuch(by, u *model.Update) bool {
	if u.Context.Len() == 0 {
		return true
	}
	c := by.Context.Compare(u.Context)
	return c == clock.After || c == clock.Equal
}

// removeFromLog takes an update of r in a space out of the log.
func (st *state) removeFromLog(s *space, r *replica, u *model.Update) {
	o, ok := r.log.Remove(u.Version, st.hasher)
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

// countUpdate adds an update to the figures of its space (sign +1) or takes it out (-1).
func countUpdate(s *space, o updates.Owned, sign int) {
	u := o.Update
	bytes := int64(sign) * bytesOf(u)
	s.updates += sign
	s.bytes += bytes
	switch {
	case u.IsTombstone():
		s.tombstones += sign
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
	if !u.Collectable() { // else it is gone sooner on some nodes than on others
		s.hash = with(s.hash, o.Member)
	}
}

// versionOf returns what is known of a replica.
func (st *state) versionOf(id clock.Replica) clock.Version {
	if r := st.lookup(id); r != nil {
		return r.version
	}
	return 0
}

// lastEpoch returns the highest epoch of a node of which this node knows updates, 0 if
// of none.
func (st *state) lastEpoch(node string) uint64 {
	for _, r := range slices.Backward(st.order.ofNode(node)) {
		if r.version > 0 {
			return r.id.Epoch
		}
	}
	return 0
}

// entryOf returns what this node knows of a replica.
func (st *state) entryOf(id clock.Replica) DigestEntry {
	d := DigestEntry{Entry: clock.Entry{Replica: id}}
	if r := st.lookup(id); r != nil {
		d.Version = r.version
	}
	return d
}

// isKnown reports whether an update is known, or does not count any more (R13).
func (st *state) isKnown(d clock.Dot) bool {
	if final, ok := st.final(d.Replica); ok && d.Version > final || st.isPruned(d.Replica) {
		return true
	}
	r := st.lookup(d.Replica)
	return r != nil && r.version >= d.Version
}

// discard removes a retained update from the log and from its model, without
// another taking its place.
func (st *state) discard(r *replica, en updates.Entry, out *Output) {
	s := st.spaces[en.Update.Space]
	if s.model != nil {
		s.model.Discard(en.Update)
		s.emitChange(nil, []*model.Update{en.Update}, out)
	}
	st.removeFromLog(s, r, en.Update)
}

// snapshot returns this node's vector as digests say it: O(replicas that have moved since the last one).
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
			continue // the same one, forgotten and met again
		}
		if r = st.replicas[r.id]; r != nil && !r.pruned {
			r.arrivals.Note(r.version, at)
			if d.Version, d.Held = r.version, st.isHeld(now, r); d.Held {
				held = append(held, d)
			}
		}
		diff = append(diff, d)
		if r != nil && r.isWaiting() { // time alone may change it
			r.inChanged, rest = true, append(rest, r)
		}
	}
	clear(st.changed[len(rest):])
	st.changed, st.held, st.digest = rest, held, st.digest.With(diff)
	return st.digest
}

// markChanged notes that a replica may have another entry in the next snapshot.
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
