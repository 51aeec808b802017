package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// target is a vector that nodes are to reach. To check a node, it is enough to look where that differs from
// this one, and at what this one lacked. So the check stays cheap, however old the vector is.
type target struct {
	want    *vector.Vector
	missing []DigestEntry // what this node did not know of it, …
	era     uint64        // … in this era: within one, it goes on knowing the rest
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

// reachesTarget reports whether has includes all of a target, except for vanished replicas.
func (st *state) reachesTarget(now time.Time, has *vector.Vector, t *target) bool {
	if t.era != st.era {
		*t = *st.newTarget(now, t.want)
	}
	for _, d := range t.missing {
		if has.Version(d.Replica) < d.Version && !st.isPruned(d.Replica) {
			return false
		}
	}
	for d := range vector.Differences(has, st.snapshot(now)) {
		if d.Version < t.want.Version(d.Replica) && !st.isPruned(d.Replica) {
			return false
		}
	}
	return true
}
