package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
)

// survey is how a node becomes clean when no clean peer can settle its doubt: it resyncs with every
// member. Then it has every live update that a member has, and none that a member knows to be dead.
// Collection needs a majority, so if the members are one, some member knows of each collected delete.
type survey struct {
	peers   map[string]bool            // the resyncs that have ended; nil: none has begun
	horizon map[*replica]clock.Version // of the replicas that were behind when the first one began
}

// needsSurvey reports whether ordinary exchanges may never make this node clean: it is unsure, or it
// waits for updates of an incarnation that is not a member.
func (rc *recovery) needsSurvey(now time.Time) bool {
	return rc.state.needsResync() || slices.ContainsFunc(rc.state.lagging, func(r *replica) bool { return r.isBehind() && !rc.roster.isCurrent(now, r) })
}

// wantsToSurvey reports whether this node should resync with p even if p is not clean.
func (rc *recovery) wantsToSurvey(now time.Time, p *peer) bool {
	return !rc.state.survey.peers[p.name] && rc.needsSurvey(now)
}

// isCurrent reports whether r is the present incarnation of this node or of a member.
func (ro *roster) isCurrent(now time.Time, r *replica) bool {
	p := ro.peers.byName[r.id.Node]
	return r.id == ro.state.self || p != nil && p.epoch == r.id.Epoch && ro.isMember(now, p) && !ro.state.isRetired(r.id)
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

// onDeparture discards the survey's progress if a live member goes away before its turn. That member
// may have told one that was surveyed earlier about a delete.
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
