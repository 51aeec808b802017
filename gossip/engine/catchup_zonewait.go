package engine

import (
	"cmp"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

const (
	// localHeadStart is how long the first bridge declines offers from other zones, so that a peer
	// in its own zone can make one. The other bridges wait twice as long.
	localHeadStart = 250 * time.Millisecond
	// minZoneStall is how long a zone must go without progress before any of its nodes may fetch
	// from another zone.
	minZoneStall = 2 * time.Second
	// After a lost race, a node backs off for raceBackoff times as long as its last window took to
	// arrive. So its attempts normally take about 2% of the line's time.
	raceBackoff    = 50
	maxRaceBackoff = 10 * time.Minute
)

// A zoneWait is a node's wait for its own zone to deliver the updates that another zone has
// offered.
type zoneWait struct {
	offered      *vector.Vector // the vector of the first declined offer, or nil if there is no wait
	peer         string         // the peer to ask again, or empty
	since        time.Time
	initialLacks uint64    // the value of nodeLacks when the wait began
	nodeLacks    uint64    // the number of offered versions that this node lacks
	zoneLacks    uint64    // the same for the peer in this zone that lacks the fewest
	progressAt   time.Time // when either number last fell

	// The following fields are kept from one wait to the next.
	pace      float64       // versions per second during the last wait; 0 once a race has begun
	openUntil time.Time     // until then, offers from other zones are accepted without a wait
	lostAt    time.Time     // when the last race that this node lost began
	raceTime  time.Duration // how long the last window of that race took
	liveAt    time.Time     // when a live message from another zone was last applied
	gapAt     time.Time     // when such a message last showed a gap
}

// versionsAbove returns the number of versions that a has and b lacks.
func versionsAbove(a, b *vector.Vector) (n uint64) {
	for inA, inB := range vector.Differences(a, b) {
		n += uint64(inA.Version - min(inA.Version, inB.Version))
	}
	return n
}

// begin starts to wait for the offered vector, of which this node lacks the given number of
// versions.
func (w *zoneWait) begin(now time.Time, offered *vector.Vector, lacks uint64) {
	w.offered = offered
	w.peer = ""
	w.since = now
	w.initialLacks = lacks
	w.nodeLacks = lacks
	w.zoneLacks = lacks
	w.progressAt = now
}

// onDeclined records that this node has declined an offer from p. The peer whose offer came first
// is likely to be the fastest.
func (w *zoneWait) onDeclined(p *peer) { w.peer = cmp.Or(w.peer, p.name) }

// onAsked records that this node has asked its peer again.
func (w *zoneWait) onAsked() { w.peer = "" }

// observeNode records how many offered versions this node lacks, and ends the wait if there are
// none.
func (w *zoneWait) observeNode(now time.Time, lacks uint64) {
	if lacks < w.nodeLacks {
		w.progressAt = now
	}
	w.nodeLacks = lacks
	if lacks == 0 {
		w.offered = nil
	}
}

// observePeer records the vector of a peer in this node's zone.
func (w *zoneWait) observePeer(now time.Time, theirs *vector.Vector) {
	if w.offered == nil {
		return
	}
	if lacks := versionsAbove(w.offered, theirs); lacks < w.zoneLacks {
		w.zoneLacks = lacks
		w.progressAt = now
	}
}

// observeBusyRival records that a rival is in a catch-up. That counts as progress, because one
// large update can take many seconds. But the rival's source may be dead, so a bridge counts it
// only after all offered versions have reached the zone, when zoneLacks can fall no further.
func (w *zoneWait) observeBusyRival(now time.Time, rank int) {
	if rank >= bridgesPerZone || w.zoneLacks == 0 {
		w.progressAt = now
	}
}

// observeLive records a live message from another zone. The need for a resync counts as a gap.
func (w *zoneWait) observeLive(now time.Time, hasGap bool) {
	if hasGap {
		w.gapAt = now
	} else {
		w.liveAt = now
	}
}

// linkDelivers reports whether this node's own links from other zones are delivering their updates.
// A catch-up would then repeat those that are in flight.
func (w *zoneWait) linkDelivers(now time.Time) bool {
	return now.Sub(w.liveAt).Abs() < minZoneStall && now.Sub(w.gapAt).Abs() >= minZoneStall
}

// isPending reports whether this node has declined an offer, and has yet to ask for it again.
func (w *zoneWait) isPending() bool { return w.offered != nil && w.peer != "" }

// isOpen reports whether this node takes offers from other zones without a wait.
func (w *zoneWait) isOpen(now time.Time) bool { return now.Before(w.openUntil) && !w.linkDelivers(now) }

// isOver reports whether a node of the given rank has waited long enough. Only the bridges try
// while the zone is making progress, so the cost of the attempts does not grow with the zone.
// bridgeHeardAt is when the first bridge last sent a message.
func (w *zoneWait) isOver(now time.Time, rank int, bridgeHeardAt time.Time) bool {
	waited := now.Sub(w.since).Abs()
	switch {
	case w.linkDelivers(now):
	case rank == 0:
		return waited >= localHeadStart
	case w.backsOff(now):
	case bridgeHeardAt.Before(w.since) && w.progressAt.Equal(w.since): // the bridge may be dead
		return waited >= localHeadStart
	case rank < bridgesPerZone:
		return waited >= 2*localHeadStart
	}
	return w.isStalled(now)
}

// backsOff reports whether this node has lost a race too recently to try again.
func (w *zoneWait) backsOff(now time.Time) bool {
	return now.Sub(w.lostAt).Abs() < min(raceBackoff*w.raceTime, maxRaceBackoff)
}

// isStalled reports whether the zone has stopped making progress.
func (w *zoneWait) isStalled(now time.Time) bool {
	stall := minZoneStall
	if w.backsOff(now) {
		stall = max(stall, 2*w.raceTime) // one message can take that long
	}
	return now.Sub(w.progressAt).Abs() >= stall
}

// isAdvancing reports whether the zone is delivering a backlog, which stands in for a catch-up. A
// short wait may only be for updates that were in flight.
func (w *zoneWait) isAdvancing(now time.Time) bool {
	return w.offered != nil && w.progressAt.Sub(w.since) >= minZoneStall && !w.isStalled(now)
}

// recordPace records how fast the offered versions have arrived during the wait.
func (w *zoneWait) recordPace(now time.Time) {
	arrived := w.initialLacks - min(w.initialLacks, w.nodeLacks)
	w.pace = float64(arrived) / max(now.Sub(w.since), localHeadStart).Seconds()
}

// takePace returns the recorded pace and forgets it, because it soon becomes outdated.
func (w *zoneWait) takePace() float64 {
	pace := w.pace
	w.pace = 0
	return pace
}

// open ends the wait, and lets this node take offers from other zones until the given time.
func (w *zoneWait) open(until time.Time) {
	w.offered = nil
	w.peer = ""
	w.openUntil = until
}

// onWonRace makes this node ask p again, because the links may be too slow for new updates too.
func (w *zoneWait) onWonRace(now time.Time, p *peer) {
	w.peer = p.name
	w.since = now
}

// onLostRace starts the backoff after a race that began at the given time.
func (w *zoneWait) onLostRace(began time.Time, lastWindow time.Duration) {
	w.openUntil = time.Time{}
	w.lostAt = began
	w.raceTime = lastWindow
}
