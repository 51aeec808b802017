package engine

import "time"

// target is a vector that nodes are to reach. To check a node, it is enough to look where that differs from
// this one, and at what this one lacked. So the check stays cheap, however old the vector is.
type target struct {
	*vector
	lacked []DigestEntry // what this node did not know of it, …
	era    uint64        // … in this era: within one, it goes on knowing the rest
}

func (e *membership) newTarget(now time.Time, v *vector) *target {
	t := &target{vector: v, era: e.era}
	for d, own := range differences(v, e.snapshot(now)) {
		if d.Version > own.Version {
			t.lacked = append(t.lacked, d)
		}
	}
	return t
}

// includes reports whether has includes all of a target, except for vanished replicas.
func (e *membership) includes(now time.Time, has *vector, t *target) bool {
	if t.era != e.era {
		*t = *e.newTarget(now, t.vector)
	}
	for _, d := range t.lacked {
		if has.version(d.Replica) < d.Version && !e.IsVanished(d.Replica) {
			return false
		}
	}
	for d := range differences(has, e.snapshot(now)) {
		if d.Version < t.version(d.Replica) && !e.IsVanished(d.Replica) {
			return false
		}
	}
	return true
}
