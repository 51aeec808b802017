package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// horizonState holds the values that are derived from the horizons of all replicas.
type horizonState struct {
	behind     int                        // the number of replicas whose V is below H
	lagging    ReplicaList                // those replicas, and some that have caught up since
	dirtySince time.Time                  // meaningful while behind > 0
	base       *vector.Vector             // a lower bound on H, or nil; see HorizonOf
	raised     map[*Replica]clock.Version // how far H has risen since TrackRaises; nil while not tracking
}

// CountBehind returns the number of replicas whose V is below H.
func (st *State) CountBehind() int { return st.horizon.behind }

// Lagging returns the replicas whose V is below H, and possibly some that have caught up. The list
// is valid until the state changes.
func (st *State) Lagging() ReplicaList { return st.horizon.lagging }

// HorizonOf returns H of a replica.
//
// An open hole raises the horizon to its sender's whole vector, most of which this node already
// covers. That part is kept in horizonState.base, instead of being written into each replica. It is
// not stored, because it matters only if the vector falls, and then the node is dirty anyway.
// Replica.Horizon is exact wherever it is above the vector.
func (st *State) HorizonOf(r *Replica) clock.Version {
	return max(r.Horizon, st.horizon.base.Version(r.ID))
}

// raiseHorizon raises the horizon of r to at least version.
func (st *State) raiseHorizon(r *Replica, version clock.Version) {
	if st.horizon.raised != nil {
		st.horizon.raised[r] = max(st.horizon.raised[r], version)
	}
	st.setBounds(r, r.Version, max(r.Horizon, version))
}

// RaiseHorizonTo raises the horizon to the vector and the exceptions of a peer that has sent an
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
func (st *State) RaiseHorizonTo(theirs *vector.Vector, exceptions []clock.Entry) {
	last := st.horizon.base
	st.horizon.base = theirs
	raise := func(id clock.Replica) {
		version := max(theirs.Version(id), last.Version(id))
		if version == 0 {
			return
		}
		if r := st.GetOrAddReplica(id); r != nil {
			st.raiseHorizon(r, version)
		} else {
			st.horizon.base = st.horizon.base.Without(id)
		}
	}
	if last == nil {
		for _, r := range st.digest.changed { // the digest may be ahead of these replicas
			raise(r.ID)
		}
	}
	for d := range vector.Differences(theirs, cmp.Or(last, st.digest.vector)) {
		raise(d.Replica)
	}
	if !st.cfg.NoInherit {
		st.raiseExceptions(exceptions)
	}
}

// materializeHorizon writes the whole horizon into the replicas, for a resync. It takes
// O(replicas).
func (st *State) materializeHorizon() {
	for _, d := range st.horizon.base.Entries() {
		if r := st.Lookup(d.Replica); r != nil {
			st.raiseHorizon(r, d.Version)
		}
	}
	st.horizon.base = nil
}

// raiseExceptions raises the horizon to a peer's exceptions.
func (st *State) raiseExceptions(exceptions []clock.Entry) {
	for _, x := range exceptions {
		if r := st.GetOrAddReplica(x.Replica); r != nil {
			st.raiseHorizon(r, x.Version)
		}
	}
}

// RaiseBatches raises the horizon to the last update of each batch in a message with closed holes.
// Each of those holes was superseded by one of these updates or an earlier one, whose message may
// have been lost. If all batches were applied, this changes nothing. Otherwise the node is dirty
// until it has the rest.
func (st *State) RaiseBatches(m *message.Message) {
	for i := range m.Batches {
		b := &m.Batches[i]
		last := b.From
		if n := len(b.Updates); n > 0 {
			last = b.Updates[n-1].Version
		}
		if last == 0 {
			continue
		}
		if r := st.GetOrAddReplica(b.Replica); r != nil {
			st.raiseHorizon(r, last)
		}
	}
}

// Exceptions returns the replicas whose horizon is above the vector (R4).
func (st *State) Exceptions() []clock.Entry {
	if st.horizon.behind == 0 {
		return nil
	}
	st.horizon.lagging = slices.DeleteFunc(st.horizon.lagging, func(r *Replica) bool { return !r.IsBehind() })
	all := make([]clock.Entry, len(st.horizon.lagging))
	for i, r := range st.horizon.lagging {
		all[i] = clock.Entry{Replica: r.ID, Version: r.Horizon}
	}
	return all
}

// MarkDirty records the time at which the node fell behind its horizon.
func (st *State) MarkDirty(now time.Time) { st.horizon.dirtySince = now }

// DirtySince returns the time of the latest call to [State.MarkDirty].
func (st *State) DirtySince() time.Time { return st.horizon.dirtySince }

// TrackRaises starts to record how far open holes raise the horizon, for [State.LowerHorizon].
func (st *State) TrackRaises() {
	st.materializeHorizon()
	st.horizon.raised = map[*Replica]clock.Version{}
}

// ForgetRaises stops the tracking that [State.TrackRaises] started, and discards its records.
func (st *State) ForgetRaises() { st.horizon.raised = nil }

// LowerHorizon lowers the horizon to where open holes have raised it since [State.TrackRaises]. The
// caller must have found another explanation for all earlier holes.
func (st *State) LowerHorizon() {
	st.materializeHorizon()
	for _, r := range st.Replicas {
		st.setBounds(r, r.Version, st.horizon.raised[r])
	}
}

// GiveUp lowers the horizon of r to its version, because the updates in between are lost.
func (st *State) GiveUp(r *Replica) { st.setBounds(r, r.Version, r.Version) }
