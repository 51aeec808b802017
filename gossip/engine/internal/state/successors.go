package state

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// A replacement records which update superseded a dropped one.
type replacement struct {
	dropped clock.Version
	by      *Replica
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
func (r *replacements) add(dropped clock.Version, by *Replica, version clock.Version, replicas int) {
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

// eraReplacements holds replacements, which are valid only while State.Era is unchanged.
type eraReplacements struct {
	replacements
	era uint64
}

// forgetSuccessors makes all holes open, because the updates that superseded them may be gone. It
// must be called whenever the vector falls.
func (st *State) forgetSuccessors() { st.Era++ }

// replacedIn returns the replacements of r for an era, and discards those of an earlier one.
func (r *Replica) replacedIn(era uint64) *replacements {
	if r.replaced == nil || r.replaced.era != era {
		r.replaced = &eraReplacements{era: era}
	}
	return &r.replaced.replacements
}

// successor returns the retained update that superseded a version, directly or through a chain of
// others. ok is false if that is unknown. It compresses the path that it followed, to speed up the
// next call.
func (r *Replica) successor(era uint64, version clock.Version) (by *Replica, v clock.Version, ok bool) {
	var path []*replacement
	for range maxRingSize {
		if r.replaced == nil || r.replaced.era != era {
			return nil, 0, false
		}
		s := r.replaced.at(version)
		if s.dropped != version {
			return nil, 0, false
		}
		if s.by.Log.Has(s.version) {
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

// SuccessorOf returns the update that superseded d, if that is known. The replica of d must exist.
func (st *State) SuccessorOf(d clock.Dot) (clock.Dot, bool) {
	if closer, ok := st.closerOf(d); ok {
		return closer, true
	}
	r, version, ok := st.Lookup(d.Replica).successor(st.Era, d.Version)
	if !ok {
		return clock.Dot{}, false
	}
	return clock.Dot{Replica: r.ID, Version: version}, true
}
