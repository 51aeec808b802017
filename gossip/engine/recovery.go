package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/repair"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// recovery makes a dirty node clean. It runs one resync at a time, and concludes surveys. It handles
// what exchanges cannot: a horizon that no peer can reach, deletes that this node has missed, and damage.
type recovery struct {
	cfg    *Config
	time   *timekeeper
	state  *state
	peers  *peerTable
	roster *roster
	stats  *Stats

	resync resync
}

const (
	// resyncDelay is how long a node may be behind its horizon before it starts a resync.
	resyncDelay = 3 * time.Second
	// resyncRetries is how many times in a row a resync repeats its requests before it is
	// abandoned.
	resyncRetries = 4
)

// A resync merges the state of one peer into this node's, while both go on writing. It is the only
// way in which a node removes a dead update, or accepts an update that its vector already covers. A
// node drives one resync at a time. See gossip/docs/repair.md.
type resync struct {
	stage    stage
	peer     *peer
	deadline time.Time     // without progress by then, the resync is retried or abandoned
	retries  int           // the retries left; none until the peer has answered a step
	exchange uint64        // the exchange that started it or, while asking, the first one that can show Q
	start    []DigestEntry // P, the peer's vector at the start; only updates up to P are compared
	end      []DigestEntry // Q, the peer's vector after the comparison
	covered  int           // the number of entries of Q that this node is known to cover
	grade    grade
	fetched  clock.Version // the number of versions that its own exchange has delivered

	spaces      []*space // still to be compared; the first is in progress
	progress    repair.Progress
	floors      map[clock.Replica]clock.Version // the peer's floors
	dead        []clock.Dot                     // retained here, and dead according to the peer
	recovering  bool                            // this node was not clean at the start
	reasons     uint64                          // the resyncNeed.reasons that it settles
	floorRaises uint64                          // state.floorRaises when the comparison started
}

// A stage is the state of a resync. These are the transitions:
//
//	idle      -> fetching    startResync, on an ACK with a snapshot
//	idle      -> comparing   startResync, on an ACK with an equal vector
//	fetching  -> comparing   startComparison
//	fetching  -> waiting     endFetch, if this node has only copied the snapshot
//	comparing -> asking      endComparison
//	asking    -> waiting     settle
//	waiting   -> idle        finishResync, which applies the result
//	any       -> idle        endResync, which abandons the resync
//
// A new resync also replaces one that is waiting, or has stalled while fetching.
type stage uint8

const (
	idle      stage = iota
	fetching        // fetching everything up to P from the peer's snapshot
	comparing       // exchanging the live updates up to P, and learning which are dead
	asking          // waiting for the ACK that shows Q
	waiting         // waiting to cover Q, which includes whatever superseded the dead updates
)

// grade says how much a resync can achieve. Each grade includes the ones before it.
type grade uint8

const (
	fetchOnly grade = iota // the two nodes know of different retirements, so they cannot compare
	merges                 // the states are merged, which counts toward a survey
	adopts                 // the peer is clean: A rises to P
	settles                // P and A explain all holes: the horizon falls, and no further resync is needed
)

// isResyncing reports whether a resync needs answers from its peer.
func (rc *recovery) isResyncing(now time.Time) bool {
	return rc.resync.stage == comparing || rc.resync.stage == asking || rc.isFetching(now)
}

// isFetching reports whether a resync is fetching. Open holes from other peers are refused
// meanwhile, so that the horizon stands still.
func (rc *recovery) isFetching(now time.Time) bool {
	return rc.resync.stage == fetching && now.Before(rc.resync.deadline)
}

// fetchesIn reports whether a resync is fetching in this exchange with p.
func (rc *recovery) fetchesIn(now time.Time, p *peer, exchange uint64) bool {
	return rc.isFetching(now) && rc.resync.peer == p && rc.resync.exchange == exchange
}

// wantsResync reports whether the next exchange should start a resync. A node that is catching up
// is usually clean when that ends. A resync that is waiting for Q does not settle newer reasons,
// which may be why it never covers Q.
func (e *Engine) wantsResync(now time.Time) bool {
	switch rs := &e.recovery.resync; {
	case e.Clean() || e.recovery.isResyncing(now):
		return false
	case e.IsUnsure() && (rs.stage != waiting || rs.reasons != e.state.need.reasons):
		return true
	}
	return now.Sub(e.state.dirtySince) >= resyncDelay && e.catchup.exchange == nil
}

// gradeOf returns what a resync can achieve with a peer that has this vector and has sent this ACK.
func (rc *recovery) gradeOf(p *peer, theirs *vector.Vector, ack *Message) grade {
	switch {
	case ack.RetiredSum != rc.retiredSum(p) || !rc.state.hasRoomFor(theirs, ack.Exceptions, nil):
		return fetchOnly
	case len(ack.Exceptions) > 0 || !rc.state.isClean() && !rc.hasAllModels(p, ack.Hashes):
		return merges
	case !rc.state.isExplained(theirs):
		return adopts
	}
	return settles
}

// hasAllModels reports whether a peer with these spaces has a model for each space in which either
// node retains updates (R14). An upstream need not have the spaces that only its follower writes
// to.
func (rc *recovery) hasAllModels(p *peer, theirs []SpaceHash) bool {
	known := map[string]bool{}
	for _, h := range theirs {
		if h.Relayed || rc.state.getOrAddSpace(h.Space) == nil {
			return false
		}
		known[h.Space] = true
	}
	return p.isUpstream() || !slices.ContainsFunc(rc.state.spaceOrder, func(s *space) bool { return s.updates > 0 && !known[s.name] })
}

// sharedSpaces returns the spaces that a resync compares with a peer that has these hashes.
func (rc *recovery) sharedSpaces(p *peer, theirs []SpaceHash) []*space {
	listed := map[*space]SpaceHash{}
	for _, h := range theirs {
		if !h.Relayed {
			rc.state.getOrAddSpace(h.Space)
		}
		listed[rc.state.spaces[h.Space]] = h
	}
	return slices.DeleteFunc(slices.Clone(rc.state.spaceOrder), func(s *space) bool {
		h, ok := listed[s]
		if p.format < FormatJoin { // it answers only for its models
			return !ok || h.Relayed
		}
		return h.Relayed && h.Type != "" // its model is of another type
	})
}

// startResync begins a resync with a peer that has this vector and has sent this ACK. It reports
// whether the two will compare their states.
func (rc *recovery) startResync(now time.Time, p *peer, first stage, theirs *vector.Vector, ack *Message) bool {
	if rc.isResyncing(now) {
		return false
	}
	g := rc.gradeOf(p, theirs, ack)
	if g == fetchOnly && first != fetching {
		return false
	}
	rc.resync = resync{
		stage: first, peer: p, exchange: ack.Exchange, deadline: now.Add(p.stallTimeout()), grade: g, recovering: !rc.state.isClean(),
		reasons: rc.state.need.reasons,
	}
	if g == fetchOnly {
		return false
	}
	rs := &rc.resync
	rs.start, rs.spaces, rs.floors = theirs.Entries(), rc.sharedSpaces(p, ack.Hashes), map[clock.Replica]clock.Version{}
	rc.state.materializeHorizon()
	rc.state.raised = map[*replica]clock.Version{}
	rc.state.beginSurvey()
	return true
}

// observe lowers the grade if a message shows that the resync's peer now needs a resync itself.
func (rc *recovery) observe(p *peer, m *Message) {
	if rs := &rc.resync; rs.peer == p && m.Unsure {
		rs.grade = min(rs.grade, merges)
	}
}

// extendFetch extends the deadline if the resync is fetching in this exchange.
func (rc *recovery) extendFetch(p *peer, exchange uint64, deadline time.Time) {
	if rs := &rc.resync; rs.stage == fetching && rs.peer == p && rs.exchange == exchange && deadline.After(rs.deadline) {
		rs.deadline = deadline
	}
}

// endFetch ends the fetching stage. covered reports whether this node now covers P.
func (e *Engine) endFetch(now time.Time, p *peer, covered bool, out *Output) {
	switch rs := &e.recovery.resync; {
	case !covered || e.Clean() || rs.grade == fetchOnly:
		e.recovery.endResync()
	case e.recovery.isCopy():
		e.recovery.awaitEnd(now, vector.Of(rs.start))
	case e.recovery.mayRepair(now, p):
		e.startComparison(now, out)
	default:
		e.recovery.endResync()
	}
}

// isCopy reports whether every update up to P came from a clean peer's snapshot, and nothing else has
// called for a resync meanwhile. That is the usual case for a new node. A comparison could find nothing.
func (rc *recovery) isCopy() bool {
	rs, total := &rc.resync, clock.Version(0)
	for _, d := range rs.start {
		total += d.Version
	}
	return rs.grade == settles && rs.fetched == total && rs.reasons == rc.state.need.reasons && len(rc.state.pruned) == 0
}

// startComparison starts the comparing stage. It first drops the updates of pruned replicas, so
// that this node can accept the live updates that they had superseded.
func (e *Engine) startComparison(now time.Time, out *Output) {
	e.state.dropPruned(out)
	e.state.beginSurvey()
	rs := &e.recovery.resync
	rs.stage, rs.reasons, rs.floorRaises = comparing, e.state.need.reasons, e.state.floorRaises
	rs.peer.problems.edit().nextRepairAt = now.Add(minRepairInterval)
	e.stats.Repairs++
	e.compareSpace(now, out)
}

// endComparison starts the asking stage, with an exchange that will show Q.
func (e *Engine) endComparison(now time.Time, out *Output) {
	rs := &e.recovery.resync
	if e.startExchange(now, rs.peer, out); rs.peer.outgoing == nil {
		e.recovery.endResync()
		return
	}
	rs.stage, rs.exchange, rs.deadline = asking, rs.peer.outgoing.id, now.Add(e.recovery.stepTimeout(rs.peer))
}

// retryResync repeats the requests that the peer has not answered in time, or abandons the resync.
func (e *Engine) retryResync(now time.Time, out *Output) {
	rs := &e.recovery.resync
	if rs.stage == idle || rs.stage == waiting || now.Before(rs.deadline) {
		return
	}
	if rs.retries--; rs.retries < 0 || rs.peer.state == PeerFailed {
		e.recovery.endResync()
		return
	}
	rs.deadline = now.Add(e.recovery.stepTimeout(rs.peer))
	if rs.stage == asking {
		e.startExchange(now, rs.peer, out)
		return
	}
	for _, hashes := range rs.progress.Retry() {
		e.sendHashes(now, hashes, out)
	}
	e.requestDots(now, out)
}

// endResync returns to idle. The live updates that the resync has delivered stay.
func (rc *recovery) endResync() { rc.resync, rc.state.raised = resync{}, nil }

// forgetPeer discards the progress made with a peer that is gone or has restarted.
func (rc *recovery) forgetPeer(p *peer) {
	rc.onDeparture(p)
	delete(rc.state.survey.peers, p.name)
	if rc.resync.peer == p && rc.resync.stage != waiting {
		rc.endResync()
	}
}

// settle starts the waiting stage, if this exchange with p shows Q.
func (rc *recovery) settle(now time.Time, p *peer, exchange uint64, theirs *vector.Vector) {
	if rs := &rc.resync; rs.stage == asking && rs.peer == p && exchange >= rs.exchange && rc.state.hasRoomFor(theirs, nil, nil) {
		rc.awaitEnd(now, theirs)
	}
}

// awaitEnd starts the waiting stage, with theirs as Q.
//
// With the grade settles, the horizon falls to Q, or to where open holes have raised it since P. V
// ≥ H then still implies an exact state. The peer retained each live update up to P, unless it had
// seen a superseder, which Q covers. Each hole above P was explained at the start, or has raised
// the horizon.
func (rc *recovery) awaitEnd(now time.Time, theirs *vector.Vector) {
	rs := &rc.resync
	for id, floor := range rs.floors { // order: the replicas are independent
		if r := rc.state.lookup(id); r != nil {
			rc.state.liftFloor(r, floor)
		}
	}
	if rs.grade == settles {
		rc.state.materializeHorizon()
		for _, r := range rc.state.order {
			rc.state.setBounds(r, r.version, rc.state.raised[r])
		}
	}
	rc.state.raised = nil
	rc.state.raiseHorizonTo(theirs, nil)
	rc.state.need.needed = rc.state.need.needed || len(rs.dead) > 0 // until the dead updates are dropped; this is not a new reason
	rc.state.dirtySince = now
	rc.stats.Rebased++
	rs.stage, rs.end = waiting, theirs.Entries()
}

// finishResync ends a resync once this node covers Q. Before that, a dead update must stay, because
// its superseder may be missing.
func (rc *recovery) finishResync(out *Output) {
	if rc.resync.stage != waiting {
		return
	}
	for rs := &rc.resync; rs.covered < len(rs.end); rs.covered++ {
		if d := rs.end[rs.covered]; rc.state.versionOf(d.Replica) < d.Version && !rc.state.isPruned(d.Replica) {
			return
		}
	}
	rs := rc.resync
	rc.endResync()
	rc.state.dropDead(rs.dead, rs.grade >= adopts, out)
	if rs.grade >= adopts {
		rc.state.adoptAccounted(rs.start)
	}
	if rs.reasons != rc.state.need.reasons {
		return
	}
	if rs.grade == settles {
		rc.state.clearResyncNeed()
	}
	if rc.state.survey.peers != nil && rc.peers.byName[rs.peer.name] == rs.peer {
		rc.state.survey.peers[rs.peer.name] = true
	}
}

// dropDead removes the updates that a peer has declared dead. A tombstone or an expired update goes
// only if A is about to cover what it has superseded; otherwise it waits to be collected.
func (st *state) dropDead(dead []clock.Dot, accounted bool, out *Output) {
	before := st.stats.Dead
	for _, d := range dead {
		r := st.lookup(d.Replica)
		if r == nil {
			continue
		}
		en, ok := r.log.Get(d.Version)
		if !ok || !accounted && (en.Update.IsTombstone() || st.spaces[en.Update.Space].isDead(en.Update)) {
			continue
		}
		if !accounted {
			st.markDead(r, d.Version)
		}
		st.collecting = true // otherwise the peer could not have declared it dead
		st.stats.Dead++
		st.stats.DeadBytes += uint64(bytesOf(en.Update))
		st.discard(r, en, out)
	}
	if st.stats.Dead > before {
		st.stats.Resets++
	}
}

// acceptBelowFloor reports whether an open hole below the sender's floor may be applied. The hole
// may stand for a collected tombstone that this node never saw (R9). So it is applied only while a
// resync is fetching, and the comparison then finds what the tombstone had deleted.
func (rc *recovery) acceptBelowFloor(now time.Time, p *peer, m *Message, r *replica, floor clock.Version) bool {
	if !rc.cfg.Unsafe.PerReplica {
		if !rc.fetchesIn(now, p, m.Exchange) || rc.resync.grade == fetchOnly {
			rc.onRefusedHole()
			return false
		}
		rc.state.requireResync()
		rc.resync.reasons++
	}
	rc.state.liftFloor(r, floor)
	return true
}

// onRefusedHole requires a resync because of a hole below a peer's floor, and reports whether that is
// news. A refused hole changes no state, so it only has to trigger a new resync. If it also voided the
// earlier ones, those could be repeated forever, and keep that resync from starting.
func (rc *recovery) onRefusedHole() bool {
	if rc.state.needsResync() && rc.resync.stage != waiting {
		return false
	}
	rc.state.requireResync()
	return true
}

// A survey makes a node clean when no clean peer can: the node resyncs with every member. It then
// has every live update that a member has, and none that a member knows to be dead. Collection
// needs a majority, so if the members are a majority, one of them knows of each collected delete.
type survey struct {
	peers   map[string]bool            // the peers with which a resync has finished; nil if none has started
	horizon map[*replica]clock.Version // the horizons of the replicas that were behind when the first resync started
}

// needsSurvey reports whether ordinary exchanges may never make this node clean. That is so if it
// needs a resync, or is waiting for updates of an incarnation that is not a member.
func (rc *recovery) needsSurvey(now time.Time) bool {
	return rc.state.needsResync() ||
		slices.ContainsFunc(rc.state.lagging, func(r *replica) bool { return r.isBehind() && !rc.roster.isCurrent(now, r) })
}

// wantsToSurvey reports whether this node should resync with p even if p is not clean.
func (rc *recovery) wantsToSurvey(now time.Time, p *peer) bool {
	return !rc.state.survey.peers[p.name] && rc.needsSurvey(now)
}

// beginSurvey begins a survey, unless one is in progress.
func (st *state) beginSurvey() {
	if st.survey.peers != nil {
		return
	}
	st.survey = survey{peers: map[string]bool{}, horizon: map[*replica]clock.Version{}}
	for _, r := range st.lagging {
		st.survey.horizon[r] = r.horizon
	}
}

// onDeparture discards the survey's progress if a live member goes away before its turn. That
// member may have passed a delete to one that was surveyed earlier.
func (rc *recovery) onDeparture(p *peer) {
	if p.state == PeerAlive && rc.state.needsResync() && !rc.state.survey.peers[p.name] {
		rc.state.survey = survey{}
	}
}

// isSurveyed reports whether this node has resynced with all members, and they are a majority. A
// stream peer stands for the nodes behind it, which this node cannot reach.
func (rc *recovery) isSurveyed(now time.Time) bool {
	missing := func(p *peer) bool {
		return !rc.state.survey.peers[p.name] && (p.state == PeerAlive || rc.roster.isMember(now, p))
	}
	if slices.ContainsFunc(rc.peers.alive, missing) || slices.ContainsFunc(rc.peers.failed, missing) {
		return false
	}
	v := rc.roster.view(now)
	return len(rc.peers.streamPeers) > 0 || v.HasMajority() && !v.Has(members.Distant)
}

// concludeSurvey makes this node clean if its survey is complete (R12). It stops waiting for the
// updates that no member had.
func (rc *recovery) concludeSurvey(now time.Time, out *Output) {
	if rc.state.isClean() || !rc.needsSurvey(now) || !rc.isSurveyed(now) {
		return
	}
	rc.state.beginSurvey() // a node without members has no resyncs
	for _, r := range slices.Clone(rc.state.lagging) {
		if r.isBehind() && r.horizon <= rc.state.survey.horizon[r] && !rc.roster.isCurrent(now, r) {
			rc.state.setBounds(r, r.version, r.version)
			rc.stats.GivenUp++
		}
	}
	if rc.state.needsResync() {
		rc.state.dropPruned(out)
		rc.state.clearResyncNeed()
		rc.stats.GivenUp++
	}
	rc.state.survey, rc.resync = survey{}, resync{}
}

// suspectHolesFor returns the vector up to which open holes are suspect in messages to p.
func (rc *recovery) suspectHolesFor(p *peer) *vector.Vector {
	// The updates of a pruned replica go on superseding others until they are dropped. An earlier
	// release needs the mark on every hole, because it cannot tell by itself that it needs a
	// resync.
	if rc.state.needsResync() && (len(rc.state.pruned) > 0 || p.format < FormatJoin) {
		return rc.state.snapshot(rc.time.lastRead)
	}
	return rc.state.need.suspectHoles
}

// hasSuspectHole reports whether a message has an open hole within a vector.
func hasSuspectHole(m *Message, holes *vector.Vector) bool {
	return holes != nil && slices.ContainsFunc(m.Batches, func(b Batch) bool {
		return !b.Closed && b.From < holes.Version(b.Replica) && pack.HasHole(&b, b.From, b.Through)
	})
}

// markSuspectHoles handles a packed message to p that has a suspect hole. A resync with p may clear
// the suspicion, so until one has ended, it cuts the batches before their holes. After that, or if
// p is not a live member, it sets Unsure instead, so that p needs a resync too. It reports whether
// it cut the batches.
func (rc *recovery) markSuspectHoles(m *Message, p *peer) (cut bool) {
	if !hasSuspectHole(m, rc.suspectHolesFor(p)) {
		return false
	}
	if m.Unsure = rc.state.survey.peers[p.name] || p.state != PeerAlive; m.Unsure {
		return false
	}
	return pack.CutHoles(m)
}

// retiredSum returns the hash of retirements to compare with a peer's. For an upstream, it covers
// only those that the upstream has sent.
func (rc *recovery) retiredSum(p *peer) uint64 {
	if p.isUpstream() {
		s := p.stream.get()
		return s.retired.Sum()
	}
	return rc.state.retired.Sum()
}
