package engine

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A node whose time is ahead expires values early. As long as it retains them, no other node is
// harmed. Once it collects one, the value's absence means a delete (R9), which spreads.
//
// The stable time does not prevent that. It follows the hybrid clock, which one fast clock pushes
// ahead on every node. So this file adds a condition in terms of cluster time.

// nextToCollect returns the queue whose first item is to be collected next, or nil. An expired
// value must be within the cutoffs, and must also have expired by [timekeeper.confirmedTime].
func (st *state) nextToCollect(cut cutoffs) *collect.Queue[source] {
	if st.expiredEarly() {
		cut.expired = 0
	}
	return st.collectable.due(cut)
}

// expiredEarly reports whether the first expired value in the queue may be live on other nodes.
func (st *state) expiredEarly() bool {
	if st.collectable.expired.Len() == 0 {
		return false
	}

	item := st.collectable.expired.First()
	confirmed := st.time.confirmedTime()
	if item.Time <= confirmed {
		return false
	}

	// While the hybrid clock is ahead, the item has the time of the write, not that of its expiry.
	en, ok := item.Replica.entry(item.Version)
	return ok && en.Update.Expires > confirmed
}

// isBeforeExpiry reports whether u is a value whose TTL may not have ended, even if this node has
// expired it.
func (st *state) isBeforeExpiry(u *model.Update) bool {
	return !u.IsTombstone() && u.Expires > st.time.confirmedTime()
}

// isServerOf reports whether p is a stream peer whose clock this node ignores, or can outvote with
// its members. Only a server limits safe times, because a device that did so would delay its
// servers' collection.
func (pt *peerTable) isServerOf(p *peer) bool {
	hasMembers := len(pt.alive) > len(pt.streamPeers) || len(pt.failed) > 0
	return p.isClient() || (p.isStreamPeer() && hasMembers)
}

// limitSafeTimes lowers the safe times in a stream peer's copies of reports to cluster time, while
// any value has a TTL. That keeps releases up to 0.9, which lack [state.nextToCollect], from
// collecting early. The hash of a report does not cover its safe time.
//
// After a write from the far future, the limit would stop the peer's collection. So a safe time
// that far ahead is lowered only if the peer's time may be ahead too.
func (st *state) limitSafeTimes(reports []Report, p *peer) {
	if !slices.ContainsFunc(st.spaceOrder, func(s *space) bool { return s.expiring > 0 }) {
		return
	}

	now := st.time.lastRead
	limit := clock.TimestampOf(st.time.clusterTime(now).Add(clock.Tolerance))
	plausible := st.time.maxPlausible(now)
	mayBeAhead := !p.stream.get().isOnTime
	for i, r := range reports {
		if mayBeAhead || r.Safe <= plausible {
			reports[i].Safe = min(r.Safe, limit)
		}
	}
}
