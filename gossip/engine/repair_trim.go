package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// A node without a model for a space cannot tell which of its updates supersede which, so it would
// retain every update that it ever relayed. From time to time it therefore trims those spaces: it
// compares them with a clean peer, and drops the updates that the peer's vector covers but the peer
// does not retain. A trim is a resync that fetches nothing, and during which the node stays clean.

const (
	// trimReports is the shortest time between two trims, in report intervals. That is about how long a
	// tombstone waits to be collected.
	trimReports = 3
	// maxTrimDoublings limits how often that time doubles while trims find nothing to drop.
	maxTrimDoublings = 4
	// minTrimGrowth is the number of updates, beyond twice those left by the last trim, at which the
	// shortest time applies again.
	minTrimGrowth = 64
)

// trimSchedule decides when the next trim is due.
type trimSchedule struct {
	since      time.Time // when the last trim started, or relaying was first noticed; zero if nothing is relayed
	doublings  int
	relayed    int    // state.relayed after the last trim
	objections uint64 // state.relayObjections when it started
	retiredSum uint64 // the hash of the retirements when it started
}

// isTrimDue reports whether it is time to trim. The first call that finds relayed updates starts the clock.
func (rc *recovery) isTrimDue(now time.Time) bool {
	t, st := &rc.trim, rc.state
	switch {
	case !st.relays() || !rc.cfg.Collect || rc.cfg.Silent:
		*t = trimSchedule{objections: st.relayObjections}
		return false
	case t.since.IsZero():
		t.since = now
	}
	wait := trimReports * rc.voters.reportInterval
	if st.relayed < 2*t.relayed+minTrimGrowth {
		wait <<= t.doublings
	}
	return t.objections != st.relayObjections || now.Sub(t.since) >= wait
}

// startTrim starts a trim if one is due and p, which has sent this ACK and has the vector theirs, can
// serve it. It reports whether it did.
func (rc *recovery) startTrim(now time.Time, p *peer, theirs *vector.Vector, ack *Message) bool {
	if !rc.isTrimDue(now) || !ack.Clean || !rc.state.isClean() || ack.RetiredSum != rc.retiredSum(p) ||
		rc.isResyncing(now) || !rc.mayRepair(now, p) {
		return false
	}
	common := slices.Clone(theirs.Entries())
	for i, d := range common {
		common[i].Version = min(d.Version, rc.state.versionOf(d.Replica))
	}
	rc.endResync()
	rc.resync = resync{
		stage: comparing, trims: true, grade: settles, peer: p, exchange: ack.Exchange, start: common, deadline: now.Add(rc.stepTimeout(p)),
		floors: map[clock.Replica]clock.Version{}, reasons: rc.state.need.reasons, floorRaises: rc.state.floorRaises,
		spaces: slices.DeleteFunc(slices.Clone(rc.state.spaceOrder), func(s *space) bool { return s.model != nil || s.updates == 0 }),
	}
	rc.trim = trimSchedule{
		since: now, doublings: min(rc.trim.doublings+1, maxTrimDoublings), relayed: rc.state.relayed, objections: rc.state.relayObjections,
		retiredSum: ack.RetiredSum,
	}
	p.problems.edit().nextRepairAt = now.Add(minRepairInterval)
	return true
}

// checkTrim abandons a trim if this ACK shows that the retirements of its peer have changed. A peer does
// not answer for a replica that it has pruned, so the trim could drop a tombstone and keep the value.
func (rc *recovery) checkTrim(p *peer, ack *Message) {
	if rs := &rc.resync; rs.trims && rs.peer == p && rs.stage != waiting && ack.RetiredSum != rc.trim.retiredSum {
		rc.endResync()
	}
}

// finishTrim drops the updates that a trim has found dead, now that this node has their successors. It
// drops none if either node has needed a resync meanwhile.
func (rc *recovery) finishTrim(rs *resync) {
	if rs.grade != settles || rs.reasons != rc.state.need.reasons {
		return
	}
	dropped := rc.state.dropRelayed(rs.dead, vector.Of(rs.start))
	if dropped {
		rc.trim.doublings = 0
		rc.trim.relayed = rc.state.relayed
	}
}
