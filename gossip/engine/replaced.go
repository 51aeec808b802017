package engine

import "github.com/insecure-scuttlebutt/scuttlebutt/clock"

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
