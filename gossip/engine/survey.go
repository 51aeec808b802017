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
	peers   map[*peer]bool             // the resyncs that have ended; nil: none has begun
	horizon map[*replica]clock.Version // of the replicas that were behind when the first one began
}

// needsSurvey reports whether ordinary exchanges may never make this node clean: it is unsure, or it
// waits for updates of an incarnation that is not a member.
func (e *membership) needsSurvey(now time.Time) bool {
	return e.IsUnsure() || slices.ContainsFunc(e.lagging, func(r *replica) bool { return r.isBehind() && !e.isCurrent(now, r) })
}

// wantsToSurvey reports whether this node should resync with p even if p is not clean.
func (e *membership) wantsToSurvey(now time.Time, p *peer) bool {
	return !e.survey.peers[p] && e.needsSurvey(now)
}

// isCurrent reports whether r is the present incarnation of this node or of a member.
func (e *membership) isCurrent(now time.Time, r *replica) bool {
	p := e.peers[r.id.Node]
	return r.id == e.self || p != nil && p.epoch == r.id.Epoch && e.isMember(now, p) && !e.isOver(r.id)
}

// beginSurvey begins a survey, unless one is in progress.
func (e *history) beginSurvey() {
	if e.survey.peers != nil {
		return
	}
	e.survey = survey{peers: map[*peer]bool{}, horizon: map[*replica]clock.Version{}}
	for _, r := range e.lagging {
		e.survey.horizon[r] = r.horizon
	}
}

// noteDeparture discards the survey's progress if a live member goes away before its turn. That member
// may have told one that was surveyed earlier about a delete.
func (e *history) noteDeparture(p *peer) {
	if p.state == PeerAlive && e.IsUnsure() && !e.survey.peers[p] {
		e.survey = survey{}
	}
}

// isSurveyed reports whether this node has resynced with all members, and they are a majority. A
// stream peer stands for the nodes behind it, which this node cannot reach.
func (e *membership) isSurveyed(now time.Time) bool {
	missing := func(p *peer) bool { return !e.survey.peers[p] && (p.state == PeerAlive || e.isMember(now, p)) }
	if slices.ContainsFunc(e.living, missing) || slices.ContainsFunc(e.failed, missing) {
		return false
	}
	v := e.takeView(now)
	return len(e.guests) > 0 || v.HasMajority() && !v.Has(members.Distant)
}

// concludeSurvey makes this node clean if its survey is complete (R12). It stops waiting for the
// updates that no member had.
func (e *repairing) concludeSurvey(now time.Time, out *Output) {
	if e.Clean() || !e.needsSurvey(now) || !e.isSurveyed(now) {
		return
	}
	e.beginSurvey() // a node without members has no resyncs
	for _, r := range slices.Clone(e.lagging) {
		if r.isBehind() && r.horizon <= e.survey.horizon[r] && !e.isCurrent(now, r) {
			e.place(r, r.version, r.version)
			e.stats.GivenUp++
		}
	}
	if e.IsUnsure() {
		e.dropVanished(out)
		e.becomeSure()
		e.stats.GivenUp++
	}
	e.survey, e.resync = survey{}, resync{}
}
