package members

import (
	"cmp"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// IsPruned reports whether t prunes the incarnation with this epoch.
func IsPruned(t *message.Retirement, epoch uint64) bool {
	if epoch <= t.Before {
		_, kept := slices.BinarySearch(t.Kept, epoch)
		return !kept
	}
	_, ok := slices.BinarySearch(t.Vanished, epoch)
	return ok
}

// LastEpoch returns the highest epoch that t retires or prunes, or 0.
func LastEpoch(t *message.Retirement) uint64 {
	last := max(t.Gone, t.Before)
	if n := len(t.Vanished); n > 0 {
		last = max(last, t.Vanished[n-1])
	}
	return last
}

// union returns the sorted epochs of both lists for which keep returns true.
func union(a, b []uint64, keep func(uint64) bool) []uint64 {
	all := slices.DeleteFunc(slices.Concat(a, b), func(epoch uint64) bool { return !keep(epoch) })
	slices.Sort(all)
	return slices.Clip(slices.Compact(all))
}

// Merge combines two retirements of one node.
func Merge(t, o message.Retirement) message.Retirement {
	m := message.Retirement{Node: t.Node, Gone: t.Gone, Final: t.Final, Before: max(t.Before, o.Before), Proof: t.Proof}
	if c := cmp.Or(cmp.Compare(o.Gone, t.Gone), cmp.Compare(o.Final, t.Final)); c > 0 {
		m.Gone, m.Final = o.Gone, o.Final
	}
	retracts := func(r message.Retirement) bool { return r.Retracted && r.Gone == m.Gone && r.Final == m.Final }
	m.Retracted = retracts(t) || retracts(o)
	m.Vanished = union(t.Vanished, o.Vanished, func(epoch uint64) bool { return epoch > m.Before })
	m.Kept = union(t.Kept, o.Kept, func(epoch uint64) bool { return !IsPruned(&t, epoch) && !IsPruned(&o, epoch) })
	switch more, less := Covers(&t, o), Covers(&o, t); {
	case more == less: // both proofs cover the result, or neither does; all nodes must pick the same one
		m.Proof = max(t.Proof, o.Proof)
	case less:
		m.Proof = o.Proof
	}
	return m
}

// Covers reports whether t prunes every incarnation that o prunes.
func Covers(t *message.Retirement, o message.Retirement) bool {
	return o.Before <= t.Before && !slices.ContainsFunc(t.Kept, func(epoch uint64) bool { return IsPruned(&o, epoch) }) &&
		!slices.ContainsFunc(o.Vanished, func(epoch uint64) bool { return !IsPruned(t, epoch) })
}
