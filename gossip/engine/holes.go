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

// replacement says what made a dropped update redundant.
type replacement struct {
	dropped clock.Version
	by      *replica
	version clock.Version
}

// replacements remembers the last drops of one replica's updates, each with the
// update that superseded it: it is how a sender knows that a hole is closed (R3).
// It is a ring indexed by version, whose length is a power of two and grows when two
// versions want one place; what fell out of it counts as open.
type replacements []replacement

const (
	// maxRingSize is the largest length of a ring …
	maxRingSize = 256
	// … where there are so few replicas that all rings have no more entries than this;
	// where there are more it is less, but not less than replacementsLeast.
	maxRingEntries = 1 << 20
	minRingSize    = 16
)

// ringLimit returns how long the ring of each of so many replicas may be.
func ringLimit(replicas int) int {
	n := maxRingSize
	for n > minRingSize && n*replicas > maxRingEntries {
		n /= 2
	}
	return n
}

// add remembers a drop; replicas is how many there are.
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

// at returns the place of a version.
func (r replacements) at(version clock.Version) *replacement {
	return &r[version%clock.Version(len(r))]
}

// grow doubles a ring: what had a place of its own has one.
func (r *replacements) grow() {
	longer := make(replacements, 2*len(*r))
	for _, one := range *r {
		if one.dropped != 0 {
			*longer.at(one.dropped) = one
		}
	}
	*r = longer
}

// eraReplacements is the replacements of a replica, which hold for one era.
type eraReplacements struct {
	replacements
	era uint64
}

// forgetSuccessors makes all holes open: what is remembered to have replaced something may be gone. It must be
// called whenever the vector falls.
func (st *state) forgetSuccessors() { st.era++ }

// replacedIn returns the replacements of an era, to be added to.
func (r *replica) replacedIn(era uint64) *replacements {
	if r.replaced == nil || r.replaced.era != era {
		r.replaced = &eraReplacements{era: era}
	}
	return &r.replaced.replacements
}

// successor returns the retained update that made version redundant, directly or
// over others; ok is false when that is not remembered. It shortens the way that
// it went, for the next time.
func (r *replica) successor(era uint64, version clock.Version) (by *replica, v clock.Version, ok bool) {
	var way []*replacement
	for range maxRingSize {
		if r.replaced == nil || r.replaced.era != era {
			return nil, 0, false
		}
		s := r.replaced.at(version)
		if s.dropped != version {
			return nil, 0, false
		}
		if s.by.log.Has(s.version) {
			for _, w := range way {
				w.by, w.version = s.by, s.version
			}
			return s.by, s.version, true
		}
		way = append(way, s)
		r, version = s.by, s.version
	}
	return nil, 0, false
}
