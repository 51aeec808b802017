package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// horizonOf returns H of a replica.
//
// An open hole raises the horizon to its sender's whole vector, most of which this node already
// covers. That part is kept in horizonBase, instead of being written into each replica. It is not
// stored, because it matters only if the vector falls, and then the node is dirty anyway.
// replica.horizon is exact wherever it is above the vector.
func (st *state) horizonOf(r *replica) clock.Version {
	return max(r.horizon, st.horizonBase.Version(r.id))
}

// raiseHorizon raises the horizon of r to at least version.
func (st *state) raiseHorizon(r *replica, version clock.Version) {
	if st.raised != nil {
		st.raised[r] = max(st.raised[r], version)
	}
	st.setBounds(r, r.version, max(r.horizon, version))
}

// raiseHorizonTo raises the horizon to the vector and the exceptions of a peer that has sent an
// open hole.
//
// The hole stands for an update that the peer dropped because another one superseded it. That other
// update may belong to any replica, and may not have fit into the message. This node's vector now
// covers the dropped update, so no peer will send it again. If the superseding update is then lost
// with its holders, this node has no value for the key, another node still has the old one, and their
// equal vectors say that there is nothing to exchange. This node could also collect tombstones, or
// confirm a write, for a state that it does not have.
//
// The horizon prevents that. The peer either has the superseding update, in which case its vector
// covers it, or is waiting for it, in which case its exceptions do. So this node counts as dirty
// until its vector has reached both. If that never happens, a resync fetches the dropped update from a
// node that still has it.
//
// Only the replicas in which theirs differs from the previous such vector are visited or, the first
// time, those in which it differs from this node's.
func (st *state) raiseHorizonTo(theirs *vector.Vector, exceptions []clock.Entry) {
	last := st.horizonBase
	st.horizonBase = theirs
	raise := func(id clock.Replica) {
		version := max(theirs.Version(id), last.Version(id))
		if version == 0 {
			return
		}
		if r := st.getOrAddReplica(id); r != nil {
			st.raiseHorizon(r, version)
		} else {
			st.horizonBase = st.horizonBase.Without(id)
		}
	}
	if last == nil {
		for _, r := range st.changed { // the digest may be ahead of these replicas
			raise(r.id)
		}
	}
	for d := range vector.Differences(theirs, cmp.Or(last, st.digest)) {
		raise(d.Replica)
	}
	if !st.cfg.Unsafe.NoInherit {
		st.raiseExceptions(exceptions)
	}
}

// materializeHorizon writes the whole horizon into the replicas, for a resync. It takes
// O(replicas).
func (st *state) materializeHorizon() {
	for _, d := range st.horizonBase.Entries() {
		if r := st.lookup(d.Replica); r != nil {
			st.raiseHorizon(r, d.Version)
		}
	}
	st.horizonBase = nil
}

// raiseExceptions raises the horizon to a peer's exceptions.
func (st *state) raiseExceptions(exceptions []clock.Entry) {
	for _, x := range exceptions {
		if r := st.getOrAddReplica(x.Replica); r != nil {
			st.raiseHorizon(r, x.Version)
		}
	}
}

// raiseBatches raises the horizon to the last update of each batch in a message with closed holes.
// Each of those holes was superseded by one of these updates or an earlier one, whose message may
// have been lost. If all batches were applied, this changes nothing. Otherwise the node is dirty
// until it has the rest.
func (st *state) raiseBatches(m *Message) {
	for i := range m.Batches {
		b := &m.Batches[i]
		last := b.From
		if n := len(b.Updates); n > 0 {
			last = b.Updates[n-1].Version
		}
		if last == 0 {
			continue
		}
		if r := st.getOrAddReplica(b.Replica); r != nil {
			st.raiseHorizon(r, last)
		}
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

// markDirty records the time at which the node fell behind its horizon.
func (st *state) markDirty(now time.Time) { st.dirtySince = now }

// trackRaises starts to record how far open holes raise the horizon, for [state.lowerHorizon].
func (st *state) trackRaises() {
	st.materializeHorizon()
	st.raised = map[*replica]clock.Version{}
}

// forgetRaises undoes [state.trackRaises].
func (st *state) forgetRaises() { st.raised = nil }

// lowerHorizon lowers the horizon to where open holes have raised it since [state.trackRaises]. The
// caller must have found another explanation for all earlier holes.
func (st *state) lowerHorizon() {
	st.materializeHorizon()
	for _, r := range st.order {
		st.setBounds(r, r.version, st.raised[r])
	}
}

// giveUp lowers the horizon of r to its version, because the updates in between are lost.
func (st *state) giveUp(r *replica) { st.setBounds(r, r.version, r.version) }

// A replacement records which update superseded a dropped one.
type replacement struct {
	dropped clock.Version
	by      *replica
	version clock.Version
}

// replacements records the latest drops of one replica's updates. A sender uses it to show that a
// hole is closed (R3). It is a ring indexed by version, whose length is a power of two and doubles
// when two versions collide. A hole that has fallen out of the ring counts as open.
type replacements []replacement

const (
	// maxRingSize is the largest length of a ring.
	maxRingSize = 256
	// With many replicas, rings are shorter, so that all of them together have at most
	// maxRingEntries entries. The limit for one ring is never below minRingSize.
	maxRingEntries = 1 << 20
	minRingSize    = 16
)

// ringLimit returns the largest length of a ring, given the number of replicas.
func ringLimit(replicas int) int {
	n := maxRingSize
	for n > minRingSize && n*replicas > maxRingEntries {
		n /= 2
	}
	return n
}

// add records a drop. replicas is the number of replicas, which limits the ring's length.
func (r *replacements) add(dropped clock.Version, by *replica, version clock.Version, replicas int) {
	if *r == nil {
		*r = make(replacements, 1)
	}
	at := r.at(dropped)
	for at.dropped != 0 && at.dropped != dropped && len(*r) < ringLimit(replicas) {
		r.grow()
		at = r.at(dropped)
	}
	*at = replacement{dropped, by, version}
}

func (r replacements) at(version clock.Version) *replacement {
	return &r[version%clock.Version(len(r))]
}

// grow doubles the ring's length, and keeps all entries.
func (r *replacements) grow() {
	longer := make(replacements, 2*len(*r))
	for _, one := range *r {
		if one.dropped != 0 {
			*longer.at(one.dropped) = one
		}
	}
	*r = longer
}

// eraReplacements holds replacements, which are valid only while state.era is unchanged.
type eraReplacements struct {
	replacements
	era uint64
}

// forgetSuccessors makes all holes open, because the updates that superseded them may be gone. It
// must be called whenever the vector falls.
func (st *state) forgetSuccessors() { st.era++ }

// replacedIn returns the replacements of r for an era, and discards those of an earlier one.
func (r *replica) replacedIn(era uint64) *replacements {
	if r.replaced == nil || r.replaced.era != era {
		r.replaced = &eraReplacements{era: era}
	}
	return &r.replaced.replacements
}

// successor returns the retained update that superseded a version, directly or through a chain of
// others. ok is false if that is unknown. It compresses the path that it followed, to speed up the
// next call.
func (r *replica) successor(era uint64, version clock.Version) (by *replica, v clock.Version, ok bool) {
	var path []*replacement
	for range maxRingSize {
		if r.replaced == nil || r.replaced.era != era {
			return nil, 0, false
		}
		s := r.replaced.at(version)
		if s.dropped != version {
			return nil, 0, false
		}
		if s.by.log.Has(s.version) {
			for _, w := range path {
				w.by, w.version = s.by, s.version
			}
			return s.by, s.version, true
		}
		path = append(path, s)
		r, version = s.by, s.version
	}
	return nil, 0, false
}

// successorOf returns the update that superseded d, if that is known. The replica of d must exist.
func (st *state) successorOf(d clock.Dot) (clock.Dot, bool) {
	r, version, ok := st.lookup(d.Replica).successor(st.era, d.Version)
	if !ok {
		return clock.Dot{}, false
	}
	return clock.Dot{Replica: r.id, Version: version}, true
}
