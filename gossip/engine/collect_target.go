package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// A target is a vector that nodes are to reach. To check a node, it is enough to look at missing,
// and at the entries in which that node differs from this one. So the check stays cheap however old
// the target is.
type target struct {
	want    *vector.Vector
	missing []DigestEntry // the entries of want that this node did not cover
	era     uint64        // state.era at that time; within an era, this node keeps covering the rest
}

func (st *state) newTarget(now time.Time, v *vector.Vector) *target {
	t := &target{want: v, era: st.era}
	for d, own := range vector.Differences(v, st.snapshot(now)) {
		if d.Version > own.Version {
			t.missing = append(t.missing, d)
		}
	}
	return t
}

// reachesTarget reports whether the vector v covers a target, except for pruned replicas.
func (st *state) reachesTarget(now time.Time, v *vector.Vector, t *target) bool {
	if t.era != st.era {
		*t = *st.newTarget(now, t.want)
	}
	for _, d := range t.missing {
		if v.Version(d.Replica) < d.Version && !st.isPruned(d.Replica) {
			return false
		}
	}
	for d := range vector.Differences(v, st.snapshot(now)) {
		if d.Version < t.want.Version(d.Replica) && !st.isPruned(d.Replica) {
			return false
		}
	}
	return true
}
