package engine

import (
	"math"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A node that gives up a horizon becomes clean with holes whose superseding updates it may lack. This file
// records those holes as doubts, so that the node does not acknowledge writes that it may have lost. It does
// the same for collected deletes that no peer may know of. Doubts have no effect on replication or collection.
// See gossip/design/tombstone-gc.md.

// IsInDoubt reports whether this node may lack both an update of d's replica up to d and the update that
// superseded it, even if [Engine.HasSeen] reports d as seen. It is safe for concurrent readers.
//
// A version beyond the doubted range shows that its writer is still running. It is in doubt only while a live
// peer is sure to deliver an awaited update. Otherwise, one lost update would block all of that writer's future calls.
func (e *Engine) IsInDoubt(d clock.Dot) bool {
	doubts := e.state.doubts
	rng, ok := doubtedRange(doubts, d.Replica)
	if !ok || d.Version <= rng.From {
		return false
	}
	isComing := func(x clock.Entry) bool {
		return e.isLatestOfPeer(x.Replica) && e.peers.byName[x.Replica.Node].state == PeerAlive &&
			x.Version != neverReached && !e.state.hasReached(x)
	}
	return d.Version <= rng.Through || slices.ContainsFunc(doubts.Awaited, isComing)
}

// doubtsOwnWrites reports whether this node may lack both one of its own updates and the update that superseded it.
func (st *state) doubtsOwnWrites() bool {
	isOwn := func(rng Range) bool { return rng.Replica.Node == st.self.Node }
	return st.doubts != nil && slices.ContainsFunc(st.doubts.Ranges, isOwn)
}

// isLatestOfPeer reports whether a replica is a peer's incarnation that is not known to have ended.
func (e *Engine) isLatestOfPeer(id clock.Replica) bool {
	p := e.peers.byName[id.Node]
	return p != nil && p.epoch == id.Epoch && !e.hasRestarted(p)
}

// neverReached is the awaited version of doubts whose real horizons are unknown.
const neverReached = math.MaxUint64

func (st *state) hasReached(x clock.Entry) bool {
	seen, _ := st.hasSeen(clock.Dot(x))
	return seen
}

// doubtedRange returns the range that doubts, which may be nil, has for a replica.
func doubtedRange(doubts *message.Doubts, id clock.Replica) (Range, bool) {
	if doubts == nil {
		return Range{}, false
	}
	i, ok := searchRanges(doubts.Ranges, id)
	if !ok {
		return Range{}, false
	}
	return doubts.Ranges[i], true
}

func searchRanges(all []Range, id clock.Replica) (int, bool) {
	return slices.BinarySearchFunc(all, id, func(rng Range, id clock.Replica) int { return rng.Replica.Compare(id) })
}

// doubtHoles records the unexplained holes as doubts, which last until the awaited versions arrive. It skips
// the replicas for which isExact returns true.
func (st *state) doubtHoles(awaited []clock.Entry, isExact func(*replica) bool) {
	var ranges []Range
	for _, r := range st.order {
		if rng, ok := st.unexplained(r, 0, r.head); ok && !isExact(r) {
			ranges = append(ranges, rng)
		}
	}
	st.addDoubts(ranges, awaited)
}

// unexplained returns the part of a range that starts at its first hole that is above A and has no known superseder.
func (st *state) unexplained(r *replica, from, through clock.Version) (Range, bool) {
	last := min(r.version, through)
	for v := max(from, r.accounted); v < last && r.id != st.self; {
		v = r.log.NextHole(v)
		if _, _, ok := r.successor(st.era, v); !ok && v <= last {
			return Range{Replica: r.id, From: v - 1, Through: through}, true
		}
	}
	return Range{}, false
}

// inheritDoubts adopts the doubts of a message that concern this node's own holes. It must be called after the
// message is applied, and before A advances.
func (st *state) inheritDoubts(m *Message) {
	if m.Doubts == nil {
		return
	}

	theirs := *m.Doubts
	if len(theirs.Ranges) == 0 { // the ranges did not fit in the message, so every hole is in doubt
		theirs.Awaited = []clock.Entry{{Replica: m.From, Version: neverReached}}
		for _, r := range st.order {
			theirs.Ranges = append(theirs.Ranges, Range{Replica: r.id, Through: r.head})
		}
	}

	// Keep the ranges that concern this node.
	var ranges []Range
	for _, rng := range theirs.Ranges {
		switch r := st.lookup(rng.Replica); {
		case st.isPruned(rng.Replica) && !st.isClean():
			ranges = append(ranges, rng)
		case r == nil:
		case declaresDead(m, rng):
			ranges = append(ranges, rng)
		default:
			if own, ok := st.unexplained(r, rng.From, rng.Through); ok {
				ranges = append(ranges, own)
			}
		}
	}

	if len(ranges) > 0 {
		st.addDoubts(ranges, theirs.Awaited)
	}
}

// declaresDead reports whether m is a verdict that makes its receiver drop an update in a range.
func declaresDead(m *Message, rng Range) bool {
	if m.Repair == nil || m.Repair.Phase != RepairVerdict || m.Repair.Range.Replica != rng.Replica {
		return false
	}
	return slices.ContainsFunc(m.Repair.Dots, func(d RepairDot) bool {
		return d.Content != 0 && rng.From < d.Version && d.Version <= rng.Through
	})
}

// addDoubts merges doubts into this node's. Earlier ranges wait for the new versions too, because the updates that they
// await may have become holes themselves.
func (st *state) addDoubts(ranges []Range, awaited []clock.Entry) {
	var old, merged message.Doubts
	if st.doubts != nil {
		old = *st.doubts
	}
	for _, rng := range slices.Concat(old.Ranges, ranges) {
		if i, ok := searchRanges(merged.Ranges, rng.Replica); ok {
			known := &merged.Ranges[i]
			known.From = min(known.From, rng.From)
			known.Through = max(known.Through, rng.Through)
		} else if !st.isForgotten(rng.Replica) {
			merged.Ranges = slices.Insert(merged.Ranges, i, rng)
		}
	}
	for id, version := range clock.NewVector(slices.Concat(old.Awaited, awaited)).All() {
		merged.Awaited = append(merged.Awaited, clock.Entry{Replica: id, Version: version})
	}
	if len(merged.Awaited) > st.cfg.MaxReplicas {
		merged.Awaited = []clock.Entry{{Replica: st.self, Version: neverReached}}
	}
	if !slices.Equal(merged.Ranges, old.Ranges) || !slices.Equal(merged.Awaited, old.Awaited) {
		st.setDoubts(merged)
	}
}

// resolveDoubts forgets the awaited versions up to the first one that is missing, and ends the doubts if none is.
func (st *state) resolveDoubts() {
	for st.doubts != nil && st.hasReached(st.doubts.Awaited[0]) {
		st.setDoubts(message.Doubts{Ranges: st.doubts.Ranges, Awaited: st.doubts.Awaited[1:]})
	}
}

func (st *state) setDoubts(doubts message.Doubts) {
	st.doubts = nil
	if len(doubts.Ranges) > 0 && len(doubts.Awaited) > 0 {
		st.doubts = &doubts
	}
	st.journal.doubts = true
}

// doubtsAbout returns this node's doubts if a peer that fetches these candidates may get a doubted hole, or else nil.
func (st *state) doubtsAbout(missing []candidate) *message.Doubts {
	isDoubted := func(c candidate) bool {
		rng, ok := doubtedRange(st.doubts, c.replica.id)
		return ok && c.from < rng.Through
	}
	if st.doubts == nil || !slices.ContainsFunc(missing, isDoubted) {
		return nil
	}
	return st.doubts
}

// attachDoubts adds doubts, which may be nil, to a message. It omits their details if those would leave no room
// for an update.
func (pk *packer) attachDoubts(m *Message, doubts *message.Doubts) {
	if doubts == nil || !keepsDoubts(m.Format) {
		return
	}
	m.Doubts = doubts
	fits := pk.hasRoom(m)
	if m.Kind == Repair {
		fits = pk.cfg.Codec.Size(m) <= pk.maxListSize()
	}
	if !fits {
		m.Doubts = &message.Doubts{}
	}
}
