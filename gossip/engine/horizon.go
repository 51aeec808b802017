package engine

import (
	"cmp"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// An open hole raises the horizon to its sender's whole vector, most of which this node knows already. That part
// is not written into each replica: history.raisedTo stands for it. It is not stored either: it matters only
// when the vector falls, and then the node stops being clean anyway.
// A replica's own horizon is exact wherever it is above the vector.

// horizonOf returns H of a replica.
func (st *state) horizonOf(r *replica) clock.Version {
	return max(r.horizon, st.horizonBase.Version(r.id))
}

// raiseHorizonTo raises the horizon to everything that the sender of an open hole knew, or had behind its own
// horizon (R4). It looks only at what differs from the last time, or at first from this node's vector.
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
		for _, r := range st.changed { // the digest may say more of these than is known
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

// materializeHorizon writes the whole horizon into the replicas, for a resync: O(replicas).
func (st *state) materializeHorizon() {
	for _, d := range st.horizonBase.Entries() {
		if r := st.lookup(d.Replica); r != nil {
			st.raiseHorizon(r, d.Version)
		}
	}
	st.horizonBase = nil
}

// raiseExceptions raises the horizon to what another node's was above its vector.
func (st *state) raiseExceptions(exceptions []clock.Entry) {
	for _, x := range exceptions {
		if r := st.getOrAddReplica(x.Replica); r != nil {
			st.raiseHorizon(r, x.Version)
		}
	}
}

// raiseBatches raises the horizon to the last updates of a message's batches: a closed hole was superseded
// by one of them, or by one that went before, in a message that may be lost. When all batches were applied this
// changes nothing; when one was not, this node is dirty until it is.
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
