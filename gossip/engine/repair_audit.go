package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// Nodes collect at different times. So a write that arrives late can be accepted by a node that has collected the update
// that hides it, and rejected by one that has not. State hashes don't always reveal that difference, because they leave out
// values with a TTL, and are compared only between equal vectors.
//
// A clean node therefore audits its live updates with one peer after another. An audit is a resync that fetches nothing and
// drops nothing, and during which the node stays clean. If it finds a live update that is dead at the peer, an ordinary
// resync with that peer follows.

// auditReports is the time between two audits, in report intervals.
const auditReports = 3

// auditSchedule decides when, and with which peer, this node audits.
type auditSchedule struct {
	since   time.Time // when the last audit was due, or zero
	changes uint64    // state.changes at that time
	peer    string    // the peer whose turn it was
	pending bool      // the audit starts with that peer's next suitable ACK
	failed  bool      // the audit has found a dead update, and the resync has yet to start
}

// planAudit starts an exchange if an audit is due, or if the last audit found that a resync is needed.
func (e *Engine) planAudit(now time.Time, out *Output) {
	rc := &e.recovery
	if rc.resync.audits && rc.state.needsResync() {
		rc.endResync() // it would delay the resync
	}
	if !e.cfg.Collect || e.cfg.Silent || !e.state.collecting || !e.Clean() || rc.isResyncing(now) {
		return
	}
	if rc.audit.failed {
		p := rc.requireResyncAfterAudit(now)
		if p != nil {
			e.startExchange(now, p, out)
		}
		return
	}
	p := rc.nextAuditPeer(now)
	if p != nil && !e.isBusy(now, p) {
		e.startExchange(now, p, out)
	}
}

// nextAuditPeer returns the peer whose turn has just come, or nil. A node skips the audit if state hashes are enough.
func (rc *recovery) nextAuditPeer(now time.Time) *peer {
	a, alive := &rc.audit, rc.peers.alive
	if a.since.IsZero() {
		*a = auditSchedule{since: now, peer: rc.state.self.Node} // so that not all nodes begin with the same peer
	}
	if now.Sub(a.since).Abs() < auditReports*rc.voters.reportInterval || len(alive) == 0 {
		return nil
	}
	a.pending = rc.state.changes != a.changes || rc.state.countExpiring() > 0
	a.since = now
	a.changes = rc.state.changes
	if !a.pending {
		return nil
	}
	next, found := alive.search(a.peer)
	if found {
		next++
	}
	p := alive[next%len(alive)]
	a.peer = p.name
	return p
}

// audit starts the pending audit, if it is with p. That peer has sent this ACK, and has the vector theirs.
func (e *Engine) audit(now time.Time, p *peer, theirs *vector.Vector, ack *Message, out *Output) {
	if e.catchup.peer != nil {
		return
	}
	started := e.recovery.startAudit(now, p, theirs, ack)
	if started {
		e.continueRepair(now, out)
	}
}

// startAudit implements [Engine.audit], and reports whether the audit has started.
func (rc *recovery) startAudit(now time.Time, p *peer, theirs *vector.Vector, ack *Message) bool {
	if !rc.audit.pending || rc.audit.peer != p.name {
		return false
	}
	isFree := rc.resync.stage == idle || (rc.resync.audits && rc.resync.stage == waiting)
	areComparable := ack.Clean && rc.state.isClean() && ack.RetiredSum == rc.retiredSum(p)
	if !isFree || !areComparable || !rc.mayRepair(now, p) {
		return false
	}
	rc.audit.pending = false
	spaces := slices.DeleteFunc(slices.Clone(rc.state.spaceOrder), func(s *space) bool {
		isCoveredByHash := ack.SaysEqual() && s.expiring == 0
		hasOtherType := typesDiffer(p.problems.get().modelTypes[s.name], typeOf(s.model))
		return s.model == nil || s.used().keys == 0 || isCoveredByHash || hasOtherType
	})
	if len(spaces) == 0 {
		return false
	}
	rc.endResync()
	rc.resync = resync{
		stage: comparing, audits: true, grade: settles, peer: p, exchange: ack.Exchange, deadline: now.Add(rc.stepTimeout(p)),
		start: theirs.Entries(), spaces: spaces,
		floors: map[clock.Replica]clock.Version{}, reasons: rc.state.need.reasons, floorRaises: rc.state.floorRaises,
	}
	p.problems.edit().nextRepairAt = now.Add(minRepairInterval)
	return true
}

// maySendInAudit reports whether this node may send the updates that the peer of an audit lacks, but does not declare
// dead. A peer that trusts this node takes them even if it has collected their tombstones, so this node must have
// everything that the peer had at the start.
func (rc *recovery) maySendInAudit() bool {
	return rc.state.isClean() && rc.coversEnd(&resync{end: rc.resync.start})
}

// finishAudit calls for a resync if an update that the peer has declared dead is still live here, now that this
// node has whatever the peer had replaced it with.
func (rc *recovery) finishAudit(rs *resync) {
	isLive := func(d clock.Dot) bool {
		r := rc.state.lookup(d.Replica)
		if r == nil {
			return false
		}
		en, ok := r.log.Get(d.Version)
		return ok && !rc.state.actsAsDelete(en.Update)
	}
	if !rc.state.isClean() || !slices.ContainsFunc(rs.dead, isLive) {
		return
	}
	rc.audit.peer = rs.peer.name
	rc.audit.failed = true
	rs.peer.problems.edit().nextRepairAt = rc.time.lastRead.Add(minRepairInterval) // the peer serves no repair sooner
}

// requireResyncAfterAudit makes this node need a resync, and returns the peer of the failed audit. It returns nil if that
// peer cannot serve the resync yet, or is gone. A later audit then finds any difference that remains.
func (rc *recovery) requireResyncAfterAudit(now time.Time) *peer {
	p := rc.peers.byName[rc.audit.peer]
	if p == nil || p.state != PeerAlive {
		rc.audit.failed = false
		return nil
	}
	if !rc.mayRepair(now, p) {
		return nil
	}
	rc.audit.failed = false
	rc.state.requireResync()
	return p
}
