package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A batchClass says whether a batch can be applied.
type batchClass uint8

const (
	batchApplicable  batchClass = iota // it continues or repeats the known updates
	batchAfterGap                      // earlier updates are missing (R3)
	batchRejected                      // it goes beyond its replica's final version, or there is no room for the replica
	batchPruned                        // its replica has been pruned (R13)
	batchConflicting                   // another writer uses this node's replica ID (R1)
)

// classify returns the class of a batch, and its replica if the batch is applicable.
func (st *state) classify(b *Batch) (*replica, batchClass) {
	if st.isPruned(b.Replica) {
		return nil, batchPruned
	}
	if final, ok := st.final(b.Replica); ok && b.Through > final {
		return nil, batchRejected
	}
	r := st.lookup(b.Replica)
	if r == nil && b.From == 0 {
		r = st.getOrAddReplica(b.Replica)
	}
	switch {
	case r == nil && b.From == 0:
		return nil, batchRejected
	case r == nil || b.From > r.version:
		return nil, batchAfterGap
	case b.Replica == st.self && b.Through > r.version:
		return nil, batchConflicting
	}
	return r, batchApplicable
}

// A futureClaim records that a replica's updates up to version are older than hlc. It comes from a
// message whose clock was too far ahead to accept.
type futureClaim struct {
	version clock.Version
	hlc     clock.Timestamp
}

// acceptableThrough returns the version up to which a batch may be applied, given the clock of its
// message. This node's next write must be later than everything that its vector covers, including
// holes, which have no timestamps. A hole is older than the update that follows it, and than its
// message. If both of those are too far ahead, the hole waits until this node's clock is near the
// message's.
func (st *state) acceptableThrough(now time.Time, r *replica, b *Batch, hlc clock.Timestamp) clock.Version {
	limit := st.time.maxAccepted(now)
	if r.acceptFuture || hlc <= limit {
		if !st.cfg.Unsafe.OwnClock {
			st.time.observe(hlc)
		}
		return b.Through
	}
	through := r.version
	claim := r.hold.get().claim
	if claim.version > r.version && claim.hlc <= limit {
		st.time.observe(claim.hlc)
		through = min(claim.version, b.Through)
	}
	for _, u := range b.Updates {
		if u.Time > limit {
			break
		}
		through = max(through, u.Version)
	}
	if through < b.Through && claim.version <= through {
		r.hold.edit().claim = futureClaim{b.Through, hlc}
		st.trackFuture(now, r)
	}
	return through
}

// hasRoomFor reports whether all replicas named by the arguments fit within MaxReplicas.
func (st *state) hasRoomFor(theirs *vector.Vector, exceptions []clock.Entry, batches []Batch) bool {
	room := st.cfg.MaxReplicas - len(st.order)
	if theirs == nil {
		theirs = st.digest // names no new replica
	}
	if theirs.Len()+len(exceptions)+len(batches) <= room {
		return true
	}
	need := func(id clock.Replica) {
		if st.lookup(id) == nil {
			room--
		}
	}
	for d := range vector.Differences(theirs, st.digest) {
		if !vector.IsZero(d) {
			need(d.Replica)
		}
	}
	for i := range exceptions {
		need(exceptions[i].Replica)
	}
	for i := range batches {
		need(batches[i].Replica)
	}
	return room >= 0
}

// applyUpdates integrates the new updates of a batch. It advances the vector to through, or to just
// before the first update that must be held. fromRelay says that the sender may retain superseded updates.
// theirs is the sender's vector, or nil if that is unknown.
func (st *state) applyUpdates(
	now time.Time, r *replica, b *Batch, through clock.Version, fromRelay bool, theirs *vector.Vector, out *Output,
) {
	limit := st.time.maxAccepted(now)
	defer st.edits.end()
	var s *space

	for i, u := range b.Updates {
		if i%prefetchSize == 0 {
			st.prefetch(b.Updates[i:min(i+prefetchSize, len(b.Updates))])
		}

		// Skip a known update, and hold one that is too far ahead before its timestamp can move
		// this node's clock.
		if u.Version <= r.version {
			st.stats.UpdatesRedundant++
			continue
		}
		tooFarAhead := u.Time > limit && !r.acceptFuture
		if u.Version > through || tooFarAhead {
			st.stats.Held++
			st.holdFuture(now, r, u.Time)
			return
		}
		st.time.observe(u.Time)

		// If u must wait for room for its space, or for a dependency, so must the rest of the
		// batch: V can cover the holes before u, but cannot skip u.
		if s == nil || s.name != u.Space {
			s = st.getOrAddSpace(u.Space)
		}
		if s == nil {
			st.stats.BatchesRefused++
			st.advance(r, u.Version-1)
			st.hold(r, now.Add(st.cfg.Interval), clock.Dot{})
			return
		}
		if d, ok := st.missingDep(now, r, u, theirs); ok {
			st.stats.BatchesRefused++
			st.advance(r, u.Version-1)
			st.hold(r, now.Add(st.cfg.Timeout), d)
			return
		}
		if u.Deps.Len() > 0 && st.mayHaveDep(u, theirs) {
			// The next exchange shows whether the dependency exists. A new hold would keep u out of
			// that exchange, so a series of late messages could make u wait forever.
			st.stats.BatchesRefused++
			return
		}

		// Advance V before integrating u, so that the log stays within V.
		kept := st.hasher.FromBatch(b, i)
		kept.Update.Replica, kept.Update.Space = r.id, s.name // share the strings
		st.advance(r, u.Version)
		if hold := r.hold.ptr; hold != nil {
			hold.until, hold.dependency = time.Time{}, clock.Dot{} // the hold was for this update only
		}
		st.edits.mark(s, b.Updates[i:])
		st.integrate(r, s, kept, out)

		// Only now does the log show whether u was retained.
		if fromRelay && !r.log.Has(u.Version) && st.lacksSome(u.Context, clock.Vector{}) {
			st.requireResync() // the values that u superseded are yet to arrive; see [state.applyContextOf]
			st.liftFloor(r, u.Version)
			st.shadow(kept.Update.Keep())
		}
		st.stats.UpdatesApplied++
	}

	// No update was held, so V also covers any holes at the end of the batch.
	st.advance(r, max(r.version, through))
	if hold := r.hold.ptr; hold != nil {
		if r.isWaiting() {
			hold.until = time.Time{}
			hold.dependency = clock.Dot{}
			hold.futureTime = 0
			st.changes++
		}
		if hold.claim.version <= r.version {
			r.hold.reset()
		}
	}
}

// prefetchSize is how many updates are announced to the models before the first of them is applied.
// It is about the number of cache misses that a processor can have in flight.
const prefetchSize = 16

// prefetch tells the models which updates come next.
func (st *state) prefetch(next []*model.Update) {
	for _, u := range next {
		if s := st.lookupSpace(u.Space); s != nil && s.preparer != nil {
			s.preparer.Prepare(u)
		}
	}
}

// copyUpdate copies an update out of its message. The copy shares the names of r and s.
func copyUpdate(r *replica, s *space, u *model.Update) *model.Update {
	kept := u.Clone()
	kept.Replica, kept.Space = r.id, s.name
	return kept
}

// isHeld reports whether updates of r are currently refused.
func (st *state) isHeld(now time.Time, r *replica) bool {
	hold := r.hold.ptr
	if hold == nil {
		return false
	}
	if hold.futureTime > 0 && !r.acceptFuture && hold.futureTime > st.time.maxAccepted(now) {
		return true
	}
	inEffect := !hold.until.IsZero() && now.Before(hold.until)
	return inEffect && (hold.dependency == clock.Dot{} || !st.isDepMet(hold.dependency))
}

// hold refuses the updates of r until the given time. If awaited is not zero, the hold also ends
// when that update arrives. The digest marks r as held, so peers leave it out. A resync request
// omits the mark if r waits for a dependency; see [state.withoutDepHolds].
func (st *state) hold(r *replica, until time.Time, awaited clock.Dot) {
	hold := r.hold.edit()
	hold.until, hold.dependency = until, awaited
	st.changes++
	st.markChanged(r)
}

// holdFuture holds r until the timestamp t of its next update is acceptable.
func (st *state) holdFuture(now time.Time, r *replica, t clock.Timestamp) {
	r.hold.edit().futureTime = t
	st.changes++
	st.markChanged(r)
	st.trackFuture(now, r)
}

// trackFuture adds r to the replicas that are held because of a timestamp.
func (st *state) trackFuture(now time.Time, r *replica) {
	st.future.add(r)
	if st.futureSince.IsZero() {
		st.futureSince = now
	}
}

// heldUntil returns the timestamp because of which the next update of r is held, or 0.
func (st *state) heldUntil(now time.Time, r *replica) clock.Timestamp {
	if t := r.futureTime(); t > st.time.maxAccepted(now) && !r.acceptFuture {
		return t
	}
	return 0
}

// futureHoldTimeouts is how long an update from the far future is held, in units of Config.Timeout.
const futureHoldTimeouts = 2

// isHeldBriefly reports whether the next update of r is held because of its timestamp, and
// [state.reviewFuture] is going to accept it.
func (st *state) isHeldBriefly(now time.Time, r *replica) bool {
	return st.heldUntil(now, r) > 0 && st.time.usesClusterTime() && !r.hold.get().mustWait
}

// reviewFuture decides again which held updates to accept although their timestamps are too far ahead.
// One is accepted after two Timeouts, unless mustWait is true for its replica.
func (st *state) reviewFuture(now time.Time, mustWait func(clock.Replica) bool) {
	if st.futureSince.IsZero() {
		return
	}
	limit := st.time.maxAccepted(now)
	hasWaited := now.Sub(st.futureSince) > futureHoldTimeouts*st.cfg.Timeout
	st.future = slices.DeleteFunc(st.future, func(r *replica) bool {
		t := r.futureTime()
		r.acceptFuture = false
		if t > limit {
			hold := r.hold.edit()
			hold.mustWait = mustWait(r.id)
			r.acceptFuture = hasWaited && !hold.mustWait
		}
		return t == 0 // don't compare with limit, which is too high while this node's clock is wrong
	})
	if len(st.future) == 0 {
		st.futureSince = time.Time{}
	}
}

// hasLiveGap reports whether some batch of a live message was not applied in full because earlier
// updates are missing.
func (st *state) hasLiveGap(now time.Time, m *Message) bool {
	if m.HLC > st.time.maxAccepted(now) {
		return false // it may be held because of its timestamp
	}
	return slices.ContainsFunc(m.Batches, func(b Batch) bool {
		final, retired := st.final(b.Replica)
		r := st.lookup(b.Replica)
		switch {
		case b.Replica == st.self, st.isPruned(b.Replica), retired && b.Through > final:
			return false // it can never be applied
		case r == nil:
			return b.From > 0 && len(st.order) < st.cfg.MaxReplicas
		}
		return r.version < b.Through && !st.isHeld(now, r)
	})
}

// canApplyWhole reports whether a live message can be applied as it is, including its closed holes.
// No update may have to be held, and the updates that close the holes must be known or in the
// message.
func (st *state) canApplyWhole(now time.Time, m *Message) bool {
	holes := false
	for i := range m.Batches {
		b := &m.Batches[i]
		holes = holes || pack.HasHole(b, st.versionOf(b.Replica), b.Through)
	}
	if !holes {
		return true
	}

	// A limit or a timestamp could hold back the update that closes a hole.
	if !st.hasRoomFor(nil, nil, m.Batches) || m.HLC > st.time.maxAccepted(now) {
		return false
	}

	// Once the batches are applied, V must cover every version that the digest names.
	through := func(id clock.Replica) clock.Version {
		v := st.versionOf(id)
		for i := range m.Batches {
			if m.Batches[i].Replica == id {
				v = max(v, m.Batches[i].Through)
			}
		}
		return v
	}
	for _, d := range m.Digest.Entries {
		if through(d.Replica) < d.Version {
			return false
		}
	}

	return !slices.ContainsFunc(m.Batches, func(b Batch) bool { return !st.canApplyBatch(now, &b) })
}

// canApplyBatch reports whether a batch of a live message is already known, or would be applied in
// full.
func (st *state) canApplyBatch(now time.Time, b *Batch) bool {
	known := st.versionOf(b.Replica)
	final, retired := st.final(b.Replica)
	switch r := st.lookup(b.Replica); {
	case b.From > known, st.isPruned(b.Replica), retired && b.Through > final:
		return false
	case b.Through <= known:
		return true
	case r != nil && st.isHeld(now, r), b.Replica == st.self, pack.HasHole(b, known, b.Through) && !b.Closed:
		return false
	}
	limit := st.time.maxAccepted(now)
	for _, u := range b.Updates {
		if u.Version > known && (u.Time > limit || st.lookupSpace(u.Space) == nil || !st.depsKnown(u)) {
			return false
		}
		if u.Deps.Len() > 0 && u.Version > known && st.needsHigherFinal(u, nil) {
			return false
		}
	}
	return true
}

// gaplessPart returns a copy of a live message in which each batch ends before its first hole.
func (st *state) gaplessPart(m *Message) *Message {
	part := *m
	part.Batches = nil
	for _, b := range m.Batches {
		if known := st.versionOf(b.Replica); b.From <= known && known < b.Through {
			b = pack.BeforeHole(b, known)
		}
		part.Batches = append(part.Batches, b)
	}
	return &part
}

// maxRefused limits the number of replicas for which a rejected update is remembered. A sender can
// invent any number of replicas. Forgetting one is harmless, because rejected updates are sent again.
const maxRefused = 1024

// noteRefused records that the update d arrived and was rejected.
func (st *state) noteRefused(d clock.Dot) {
	if st.refused == nil || len(st.refused) >= maxRefused {
		st.refused = map[clock.Replica]clock.Version{}
	}
	st.refused[d.Replica] = d.Version
}

// hasRefused reports whether an update of a replica was rejected and has not been accepted since.
func (st *state) hasRefused(id clock.Replica) bool {
	v, ok := st.refused[id]
	return ok && !st.isKnown(clock.Dot{Replica: id, Version: v})
}
