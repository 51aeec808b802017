package state

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A debtor that has given up a horizon may lack both an update and its replacement. If it declared
// that update dead, a node that still has it would lose it too. So its doubted holes stay open: A
// does not apply to them, as if the node were still dirty. That must end with the next collection,
// after which absence is the only record of some deletes. The debt therefore carries a fingerprint
// of the floors and retirements, and the holes are open only while it matches.

// openHoles is the version of the awaited entry whose epoch is the fingerprint.
const openHoles = NeverReached - 1

func isFingerprint(x clock.Entry) bool { return x.Version == openHoles }

func withoutFingerprint(awaited []clock.Entry) []clock.Entry {
	return slices.DeleteFunc(slices.Clone(awaited), isFingerprint)
}

// fingerprint returns a hash that changes whenever something is collected or pruned.
func (st *State) fingerprint() uint64 {
	sum := st.Retired.Sum()
	for _, r := range st.Replicas {
		if r.Floor > 0 {
			sum += st.hashOfDot(clock.Dot{Replica: r.ID, Version: r.Floor})
		}
	}
	return sum
}

// mayKeepHolesOpen reports whether a dirty node knows of no dead update above A that it would
// forget once it is clean.
func (st *State) mayKeepHolesOpen() bool {
	return len(st.need.shadows) == 0 && len(st.accounting.declaredDead) == 0 && !st.HasPendingDrops()
}

// hasOpenHoles reports whether this node's doubts have the current fingerprint.
func (st *State) hasOpenHoles() bool {
	if st.doubts == nil || !slices.ContainsFunc(st.doubts.Awaited, isFingerprint) {
		return false
	}
	current := st.fingerprint()
	return slices.ContainsFunc(st.doubts.Awaited, func(x clock.Entry) bool {
		return isFingerprint(x) && x.Replica.Epoch == current
	})
}

// isOpenHole reports whether this node accepts d although A covers it.
func (st *State) isOpenHole(d clock.Dot) bool {
	if !st.mayLackSuccessor(d) {
		return false
	}
	_, wasPruned := st.Retired.Pruning(d.Replica)
	return !wasPruned && st.hasOpenHoles()
}

// RejectsDoubted reports whether this node rejects d, although the update that replaced it may
// never have come. The account of a peer that retains d then proves nothing, because this node has
// neither update.
func (st *State) RejectsDoubted(d clock.Dot) bool {
	return st.collection.hasBegun && st.mayLackSuccessor(d) && !st.isOpenHole(d)
}

// mayLackSuccessor reports whether d is in doubt, and this node still lacks an awaited update.
func (st *State) mayLackSuccessor(d clock.Dot) bool {
	rng, ok := DoubtedRange(st.doubts, d.Replica)
	return ok && rng.From < d.Version && d.Version <= rng.Through && st.lacksAwaited(st.doubts)
}

// lacksAwaited reports whether this node lacks an update that doubts are waiting for.
func (st *State) lacksAwaited(doubts *message.Doubts) bool {
	return slices.ContainsFunc(doubts.Awaited, func(x clock.Entry) bool {
		return x.Version < openHoles && st.VersionOf(x.Replica) < x.Version && !st.HasReached(x)
	})
}
