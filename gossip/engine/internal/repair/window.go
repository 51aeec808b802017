package repair

import "time"

const (
	// minWindow and maxWindow bound the unanswered requests. Each causes up to three messages in one direction,
	// and the default transport queues 256 for a peer.
	minWindow = 4
	maxWindow = 64
	// maxJoined is the largest number of short ranges that one request asks the peer to list.
	maxJoined = 8
	// minPeriod is the shortest time over which answers are counted.
	minPeriod = 500 * time.Millisecond
)

// A Window limits the unanswered requests of a repair to about the number of answers that arrive in one
// period. It doubles with each round trip on a fast path, and builds no long queue on a slow one. The zero
// value is the smallest window.
type Window struct {
	since             time.Time // the start of the current period
	current, previous int       // the answers in that period, and in the one before
}

// Size returns the number of requests that may be unanswered.
func (w *Window) Size() int { return min(minWindow+max(w.current, w.previous), maxWindow) }

// Ranges returns the number of short ranges that one request may cover. Once maxWindow limits the
// number of requests, each request grows instead, so that about a period's worth of ranges is still
// in flight.
func (w *Window) Ranges() int {
	perPeriod := max(w.current, w.previous, maxWindow)
	return min((perPeriod+maxWindow/2)/maxWindow, maxJoined)
}

// Answered records an answer with this many dots, from a peer with the given round-trip time. A
// long list counts as one answer for each short range that it would fill.
func (w *Window) Answered(now time.Time, rtt time.Duration, dots int) {
	if now.Sub(w.since) >= max(minPeriod, 2*rtt) {
		*w = Window{since: now, previous: w.current}
	}
	w.current += max(1, (dots+maxListed/2)/maxListed)
}
