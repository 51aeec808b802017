package engine

import "time"

// home is whether a node has got the state of its own cluster since it started. Until then it takes nothing from
// a leader. The leader would make it clean, though it cannot tell what the members have replaced or deleted. And
// the members could no longer resync it, for they do not know all that the leader has collected (R9).
type home struct {
	first   *target // what the first member that was heard knew; nil: none was, or it no longer matters
	reached bool
}

// hearHome notes what a member knows.
func (e *membership) hearHome(now time.Time, knew *vector) {
	h := &e.home
	if h.first == nil {
		h.first = e.newTarget(now, knew)
	}
	if own := e.snapshot(now); e.Clean() && (e.includes(now, own, h.first) || e.knows(own, knew)) {
		*h = home{reached: true}
	}
}

// isHome reports whether this node may take updates from a leader. It waits for desperateAfter at most.
func (e *membership) isHome(now time.Time, leader *peer) bool {
	h := &e.home
	if h.first != nil && e.Clean() && e.includes(now, e.snapshot(now), h.first) || now.Sub(leader.guest.get().since) >= desperateAfter {
		*h = home{reached: true}
	}
	return h.reached || len(e.living) == len(e.guests) && !e.IsJoining(now)
}
