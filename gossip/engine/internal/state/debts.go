package state

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A debt is a set of doubts that no update can end, because they concern collected deletes. Only a
// resync with a peer that knows more repays it. Among the awaited versions, a debt has a mark: an
// entry with the version NeverReached, whose epoch is the time of the debt in milliseconds. That
// time travels with the doubts, so a debt ends even if every node is replaced meanwhile.

// writtenOff is the epoch of a mark whose debt no node is expected to repay.
const writtenOff = 1

func isMark(x clock.Entry) bool { return x.Version == NeverReached }

// newMark returns the mark for a debt that begins now.
func (st *State) newMark() clock.Entry {
	now := st.time.ClusterTime(st.time.LastRead).UnixMilli()
	id := clock.Replica{Node: st.Self.Node, Epoch: uint64(max(now, writtenOff+1))}
	return clock.Entry{Replica: id, Version: NeverReached}
}

// latestMark returns the highest epoch among the marks of doubts, which may be nil, or 0.
func latestMark(doubts *message.Doubts) (epoch uint64) {
	if doubts == nil {
		return 0
	}
	for _, x := range doubts.Awaited {
		if isMark(x) {
			epoch = max(epoch, x.Replica.Epoch)
		}
	}
	return epoch
}

// IsDebt reports whether doubts, which may be nil, are a debt that has not been written off.
func IsDebt(doubts *message.Doubts) bool { return latestMark(doubts) > writtenOff }

// IsInDebt reports whether this node has a debt that has not been written off.
func (st *State) IsInDebt() bool { return IsDebt(st.doubts) }

// HasWrittenOff reports whether this node's doubts are a debt that has been written off.
func (st *State) HasWrittenOff() bool { return latestMark(st.doubts) == writtenOff }

// InDebtSince returns the time at which the debt last grew.
func (st *State) InDebtSince() time.Time { return time.UnixMilli(int64(latestMark(st.doubts))) }

// WriteOff ends the debt. Its versions stay in doubt.
func (st *State) WriteOff() {
	mark := clock.Entry{Replica: clock.Replica{Node: st.Self.Node, Epoch: writtenOff}, Version: NeverReached}
	awaited := slices.DeleteFunc(withoutFingerprint(st.doubts.Awaited), isMark)
	st.setDoubts(message.Doubts{Ranges: st.doubts.Ranges, Awaited: append(awaited, mark)})
}

// Owed returns the floors and prunings that A does not cover. It skips the replicas for which
// isExact returns true.
func (st *State) Owed(isExact func(*Replica) bool) []message.Range {
	ranges := st.missedRanges()
	for _, r := range st.Replicas {
		isBelowFloor := r.Accounted < min(r.Floor, r.Version)
		if isBelowFloor && !r.Pruned && !isExact(r) {
			ranges = append(ranges, message.Range{Replica: r.ID, From: r.Accounted, Through: r.Head})
		}
	}
	if floor := st.need.refused; st.lacksRefused() {
		ranges = append(ranges, message.Range{Replica: floor.Replica, From: st.VersionOf(floor.Replica), Through: floor.Version})
	}
	return ranges
}

// missedRanges returns the versions of the missed prunings.
func (st *State) missedRanges() (ranges []message.Range) {
	for _, id := range st.missedPrunings() {
		if p, _ := st.Retired.Pruning(id); p.Version > 0 {
			ranges = append(ranges, message.Range{Replica: id, Through: p.Version})
		}
	}
	return ranges
}

// RecordDebt records a debt for the owed ranges, and for the abandoned horizons. A missed delete
// may have replaced the write in any other hole, and that write may have replaced a value that this
// node shows. So the debt includes the unexplained holes of all replicas for which isExact returns
// false.
func (st *State) RecordDebt(owed []message.Range, abandoned []clock.Entry, isExact func(*Replica) bool) {
	ranges := slices.Concat(owed, st.unexplainedHoles(isExact))
	if len(ranges) == 0 {
		st.AddDoubts(nil, abandoned) // earlier doubts wait for these too
		return
	}

	st.accounting.droppedDead = st.MayLackUpdates() // the suspect holes are about to be forgotten
	awaited := append(slices.Clone(abandoned), st.newMark())
	if len(abandoned) > 0 && st.mayKeepHolesOpen() {
		id := clock.Replica{Node: st.Self.Node, Epoch: st.fingerprint()}
		awaited = append(awaited, clock.Entry{Replica: id, Version: openHoles})
	}
	st.AddDoubts(ranges, awaited)
}

// vouchedBy returns the version up to which a peer is sure to reflect the updates of a replica.
// Both nodes must know of the same prunings.
func (st *State) vouchedBy(a *Account, id clock.Replica) clock.Version {
	version := a.of(id)
	if st.IsPruned(id) && !a.missed[id] {
		version = NeverReached
	}
	return withoutDoubts(version, a.doubts, id)
}

// withoutDoubts lowers a version of a replica to where doubts, which may be nil, begin.
func withoutDoubts(version clock.Version, doubts *message.Doubts, id clock.Replica) clock.Version {
	if doubts != nil && len(doubts.Ranges) == 0 {
		return 0 // the ranges did not fit in the message
	}
	if rng, ok := DoubtedRange(doubts, id); ok {
		return min(version, rng.From)
	}
	return version
}

// CanBeRepaidBy reports whether an account covers a part of this node's doubts.
func (st *State) CanBeRepaidBy(a *Account) bool {
	return slices.ContainsFunc(st.doubts.Ranges, func(rng message.Range) bool {
		return st.vouchedBy(a, rng.Replica) > rng.From
	})
}

// CanRepay reports whether a peer's doubts, which may be nil, are a debt of which this node can
// repay a part.
func (st *State) CanRepay(theirs *message.Doubts) bool {
	if theirs != nil && len(theirs.Ranges) == 0 { // the ranges did not fit in the message
		return st.doubts == nil
	}
	if !IsDebt(theirs) {
		return false
	}
	return slices.ContainsFunc(theirs.Ranges, func(rng message.Range) bool {
		var known clock.Version
		switch r := st.Lookup(rng.Replica); {
		case st.hasMissed(rng.Replica):
		case st.IsPruned(rng.Replica):
			known = NeverReached
		case r != nil:
			known = r.Accounted
		}
		return withoutDoubts(known, st.doubts, rng.Replica) > rng.From
	})
}

// Repay ends the doubts that an account covers, except about the disputed replicas. A resync with
// its node has just finished.
func (st *State) Repay(a *Account, disputed map[clock.Replica]bool) {
	if st.doubts == nil {
		return
	}

	var rest []message.Range
	for _, rng := range st.doubts.Ranges {
		held := rng.Through
		if r := st.Lookup(rng.Replica); r != nil && !r.Pruned {
			held = min(held, r.Version)
		}

		switch vouched := st.vouchedBy(a, rng.Replica); {
		case vouched <= rng.From || disputed[rng.Replica]:
			rest = append(rest, rng)
		case vouched < held:
			rng.From = vouched
			rest = append(rest, rng)
		}
	}

	if !slices.Equal(rest, st.doubts.Ranges) {
		st.setDoubts(message.Doubts{Ranges: rest, Awaited: st.doubts.Awaited})
	}
}
