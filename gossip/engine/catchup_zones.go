package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// The nodes of a zone may share one line to the other zones. If each fetched a backlog for itself,
// the copies would fill that line, and the zone would fall further behind. So the zone's first
// bridge fetches the backlog and passes it on. Any other node fetches from another zone only while
// it is more than twice as fast as the bridges that rank before it.
//
// A node can learn that only by trying, because a slow bridge looks like a slow line. A zoneWait
// decides when it may try, and a zoneRace decides whether it may continue. Both use only the version
// vectors of ordinary exchanges, so they work with bridges of any release.

const (
	// localHeadStart is how long a bridge declines offers from other zones, so that a peer in its
	// own zone can make one.
	localHeadStart = 250 * time.Millisecond
	// minZoneStall is how long a zone must go without progress before any of its nodes may try.
	minZoneStall = 2 * time.Second
	// After a lost race, a node backs off for raceBackoff times as long as its last window took to
	// arrive. So its attempts take at most 2% of the line's time.
	raceBackoff    = 50
	maxRaceBackoff = 10 * time.Minute
	// raceMargin is how many times faster than the bridges a node must be to win a race.
	raceMargin = 2
)

// A zoneWait is a node's wait for its own zone to deliver the updates that another zone has offered.
type zoneWait struct {
	offered    *vector.Vector // the vector of the first declined offer, or nil if there is no wait
	peer       string         // the sender of the latest one; empty once it was asked again
	since      time.Time
	nodeLacks  uint64    // the number of offered versions that this node lacks
	zoneLacks  uint64    // the same for the peer in this zone that lacks the fewest
	progressAt time.Time // when either number last fell

	// The following fields are kept from one wait to the next.
	openUntil time.Time     // the zone has failed to deliver, so offers need not wait until then
	lostAt    time.Time     // when the last race that this node lost began
	raceTime  time.Duration // how long the last window of that race took
	liveAt    time.Time     // when a live message from another zone was last applied
	gapAt     time.Time     // when one last showed a gap
}

// versionsAbove returns the number of versions that a has and b lacks.
func versionsAbove(a, b *vector.Vector) (n uint64) {
	for inA, inB := range vector.Differences(a, b) {
		n += uint64(inA.Version - min(inA.Version, inB.Version))
	}
	return n
}

// begin starts to wait for the offered vector, of which this node lacks the given number of versions.
func (w *zoneWait) begin(now time.Time, offered *vector.Vector, lacks uint64) {
	w.offered = offered
	w.since = now
	w.nodeLacks = lacks
	w.zoneLacks = lacks
	w.progressAt = now
}

// observeNode records how many offered versions this node lacks, and ends the wait if there are none.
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

// observeBusyRival records that a rival is in a catch-up. That counts as progress, because one large
// update can take many seconds. But the rival's source may be dead, so a bridge counts it only once
// the offered versions have reached the zone, and can show no further progress.
func (w *zoneWait) observeBusyRival(now time.Time, rank int) {
	if rank >= bridgesPerZone || w.zoneLacks == 0 {
		w.progressAt = now
	}
}

// observeLive records a live message from another zone.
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

// isOver reports whether a node of the given rank has waited long enough. Only the bridges try while
// the zone is making progress, so the cost of the attempts does not grow with the zone.
func (w *zoneWait) isOver(now time.Time, rank int) bool {
	backsOff := now.Sub(w.lostAt).Abs() < min(raceBackoff*w.raceTime, maxRaceBackoff)
	isDue := rank == 0 || (rank < bridgesPerZone && !backsOff)
	if isDue && !w.linkDelivers(now) {
		return now.Sub(w.since).Abs() >= localHeadStart
	}

	stall := minZoneStall
	if backsOff {
		stall = max(stall, 2*w.raceTime) // one message can take that long
	}
	return now.Sub(w.progressAt).Abs() >= stall
}

// open ends the wait, and lets this node take offers from other zones until the given time.
func (w *zoneWait) open(until time.Time) {
	w.offered = nil
	w.peer = ""
	w.openUntil = until
}

// onWonRace makes this node ask p again, because the bridges may be too slow for new updates too.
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

// sharesLineTo reports whether p is outside this node's zone, and the zone has other members.
func (pt *peerTable) sharesLineTo(p *peer) bool { return pt.isRemote(p) && len(pt.local) > 0 }

// rank returns this node's position in its zone. It is 0 for the first bridge, and without a zone.
func (pt *peerTable) rank() int {
	rank, _ := pt.zones.search(pt.zones.self, pt.selfName)
	return rank
}

// rivals returns the bridges of this node's zone that rank before it.
func (pt *peerTable) rivals() []*peer {
	return pt.zones.members[pt.zones.self][:min(pt.rank(), bridgesPerZone)]
}

// reviewZoneWait records this node's progress, and reports whether it still lacks updates of an
// offer that it has declined.
func (e *Engine) reviewZoneWait(now time.Time) bool {
	w := &e.zoneWait
	if w.offered != nil {
		_, lacks := e.missingHere(now, w.offered, 0)
		w.observeNode(now, lacks)
	}
	return w.offered != nil
}

// waitsForZone reports whether this node has declined an offer, and would now decline one from p.
func (e *Engine) waitsForZone(now time.Time, p *peer) bool {
	return e.peers.sharesLineTo(p) && e.reviewZoneWait(now) && !e.zoneWait.isOver(now, e.peers.rank())
}

// defersToZone reports whether to decline a catch-up in x, because this node's own zone may deliver
// the updates.
func (e *Engine) defersToZone(now time.Time, x *exchange) bool {
	w, p := &e.zoneWait, x.peer
	if !e.peers.sharesLineTo(p) || w.isOpen(now) {
		return false
	}

	switch isWaiting := e.reviewZoneWait(now); {
	case !isWaiting:
		w.begin(now, x.theirs, p.lacking)
		e.Hurry(now) // most rounds stay within the zone
	case w.isOver(now, e.peers.rank()):
		w.open(now.Add(e.cfg.Timeout))
		return false
	}
	w.peer = p.name
	return true
}

// retryRemoteOffer asks the peer of a declined offer again, once the wait is over. The winner
// of a race asks again in the next regular round.
func (e *Engine) retryRemoteOffer(now time.Time, out *Output) {
	w := &e.zoneWait
	isWaiting := e.reviewZoneWait(now)
	hasWaited := isWaiting && w.isOver(now, e.peers.rank())
	if isWaiting && !hasWaited && now.Sub(w.progressAt) >= minZoneStall/4 {
		e.askRivals(now, e.cfg.Interval/2, out) // the zone may be making progress that this node cannot see
	}

	hasWon := w.isOpen(now) && now.Sub(w.since) >= e.cfg.Interval
	if (!hasWaited && !hasWon) || e.catchup.peer != nil {
		return
	}

	p := e.peers.byName[w.peer]
	if p != nil && e.isBusy(now, p) {
		return
	}
	w.peer = ""
	if p != nil {
		e.startExchange(now, p, out)
	}
}

// A zoneRace compares a catch-up from another zone with the progress of this node's rivals.
type zoneRace struct {
	// lead is the number of versions that the catch-up has delivered first, minus raceMargin times
	// those that the zone has received in other ways. Earlier messages count less.
	lead   float64
	rivals map[*peer]rivalState
}

// rivalState is what the latest SYN or ACK of a rival has shown.
type rivalState struct {
	vector           *vector.Vector
	fetchesElsewhere bool // it is catching up from a node other than this one
}

// leadDecay is the part of the lead that remains after each message.
const leadDecay = 0.875

// onPush records a message with the given numbers of new and of already known versions.
func (r *zoneRace) onPush(fresh, known uint64) {
	r.lead = r.lead*leadDecay + float64(fresh) - raceMargin*float64(known)
}

// observeRival records a rival's progress in the replicas that the catch-up is fetching. That counts
// only if the updates did not come from this node, so the rival must be ahead or fetch elsewhere.
func (r *zoneRace) observeRival(p *peer, latest rivalState, fetching map[*replica]bool) {
	if r.rivals == nil {
		r.rivals = map[*peer]rivalState{}
	}
	before, isKnown := r.rivals[p]
	if isKnown && len(fetching) == 0 {
		return // the first message will show which replicas to compare
	}
	r.rivals[p] = latest
	if !isKnown {
		return
	}

	fetchesElsewhere := before.fetchesElsewhere && latest.fetchesElsewhere
	var gained uint64
	for rep := range fetching { // order: only the sum is used
		version := latest.vector.Version(rep.id)
		if fetchesElsewhere || version > rep.version {
			gained += uint64(version - min(version, before.vector.Version(rep.id)))
		}
	}
	r.lead -= raceMargin * float64(gained)
}

// isRacing reports whether this node is catching up from another zone, and is not the first bridge.
func (e *Engine) isRacing() bool {
	c := &e.catchup
	return c.exchange != nil && e.peers.isRemote(c.peer) && e.peers.rank() > 0
}

// observeZone records the vector in a SYN or ACK, if its sender is in this node's zone.
func (e *Engine) observeZone(now time.Time, p *peer, m *Message, theirs *vector.Vector) {
	if e.peers.sideOf(p.name) != sideLocal {
		return
	}
	if m.SaysEqual() {
		if p.outgoing == nil || p.outgoing.id != m.Exchange {
			return
		}
		theirs = p.outgoing.ours
	}

	e.zoneWait.observePeer(now, theirs)
	if !slices.Contains(e.peers.rivals(), p) {
		return
	}

	fetchesElsewhere := m.Credit == 0 && !e.isServing(p.name) // see creditFor
	if fetchesElsewhere {
		e.zoneWait.observeBusyRival(now, e.peers.rank())
	}
	if e.isRacing() {
		e.catchup.race.observeRival(p, rivalState{theirs, fetchesElsewhere}, e.catchup.fetching)
	}
}

// askRivals starts exchanges with this node's rivals, to learn their progress.
func (e *Engine) askRivals(now time.Time, minGap time.Duration, out *Output) {
	for _, p := range e.peers.rivals() {
		wasJustAsked := p.outgoing != nil && now.Sub(p.outgoing.lastActive) < minGap
		if !wasJustAsked && !e.isBusy(now, p) {
			e.startExchange(now, p, out)
		}
	}
}

// shareWithZone lets this node's zone see the progress of a catch-up from another zone.
func (e *Engine) shareWithZone(now time.Time, p *peer, out *Output) {
	if !e.peers.sharesLineTo(p) {
		return
	}
	e.zoneWait.open(now.Add(e.cfg.Timeout))
	e.askRivals(now, e.cfg.MinInterval, out)
	if !e.broadcast.relaying {
		e.Hurry(now)
	}
}

// scoreRace records the result of the race, if any, of a catch-up that is about to end. A catch-up of
// one large update ends before a rival can show progress, so a very slow one counts as a loss.
func (e *Engine) scoreRace(now time.Time) {
	c := &e.catchup
	lastWindow := now.Sub(c.grantedAt)
	switch {
	case !e.isRacing():
	case c.race.lead <= 0, lastWindow >= minZoneStall:
		e.zoneWait.onLostRace(c.startedAt, lastWindow)
	default:
		e.zoneWait.onWonRace(now, c.peer)
	}
}

// trailsZone reports whether the catch-up gets no more credit for now, because it is in a race that
// it is not winning. One whole window must arrive before the lead means anything.
func (e *Engine) trailsZone() bool {
	c := &e.catchup
	inFirstWindow := c.grants == 1 && c.exchange.credit.remaining() > 0
	return e.isRacing() && (inFirstWindow || c.race.lead <= 0)
}
