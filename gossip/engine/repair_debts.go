package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/state"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A node is in debt if its vector covers collected deletes that no peer could vouch for. It is
// clean, so it collects, and acknowledges other writes. Its ACKs show the debt, so that a creditor,
// a node that knows of those deletes, does not hand off to it. This file looks for creditors.

// creditorSearch records the peers that cannot end this node's doubts. It is valid for one value of
// those doubts.
type creditorSearch struct {
	doubts   *message.Doubts
	ruledOut map[string]ruling
}

// A ruling says why a peer is not a creditor.
type ruling uint8

const (
	undecided ruling = iota
	byAck            // its latest ACK has shown that it is not one
	byResync         // only a resync has shown it, so its ordinary ACKs prove nothing
)

// Debt returns the versions whose effects this node may lack although its vector covers them,
// because no peer has vouched for them. It is safe for concurrent readers.
func (e *Engine) Debt() []message.Range {
	if !e.state.IsInDebt() {
		return nil
	}
	return slices.Clone(e.state.Doubts().Ranges)
}

// HasWrittenOff reports whether this node's latest debt has ended without being repaid.
func (e *Engine) HasWrittenOff() bool { return e.state.HasWrittenOff() }

func (rc *recovery) rulingOn(p *peer) ruling {
	if rc.creditors.doubts != rc.state.Doubts() {
		return undecided
	}
	return rc.creditors.ruledOut[p.name]
}

func (rc *recovery) setRuling(p *peer, r ruling) {
	if doubts := rc.state.Doubts(); rc.creditors.doubts != doubts {
		rc.creditors = creditorSearch{doubts: doubts, ruledOut: map[string]ruling{}}
	}
	if rc.creditors.doubts != nil {
		rc.creditors.ruledOut[p.name] = r
	}
}

// mayBeCreditor reports whether p is live, and may be able to end some of this node's doubts. Any
// peer may repay a debt. Other doubts are worth a resync only with a writer that they concern.
func (rc *recovery) mayBeCreditor(p *peer) bool {
	if rc.state.Doubts() == nil || p.state != PeerAlive || rc.peers.followers[p.name] {
		return false
	}
	_, isDoubted := state.DoubtedRange(rc.state.Doubts(), p.incarnation())
	return (isDoubted || rc.state.IsInDebt()) && rc.rulingOn(p) == undecided
}

// mayRepayOwn reports whether a writer may still end this node's doubts about its writes. If it is
// not a live peer, it can repay a debt through other nodes.
func (rc *recovery) mayRepayOwn(node string) bool {
	if p := rc.peers.byName[node]; p != nil && p.state == PeerAlive {
		return rc.mayBeCreditor(p)
	}
	return rc.state.IsInDebt() && node != rc.state.Self.Node
}

// reviewCreditor calls for a resync if m is an ACK whose sender, which has the vector theirs, can
// end some of this node's doubts. Otherwise it rules the sender out.
func (rc *recovery) reviewCreditor(p *peer, m *message.Message, theirs *vector.Vector) {
	x := p.exchanges.outgoing
	isAnswer := m.Kind == message.Ack && x != nil && x.id == m.Exchange
	if rc.state.Doubts() == nil || !isAnswer || x.resync.requested {
		return
	}
	if !m.Clean || m.RetiredSum != rc.retiredSum(p) {
		return // the peer's account is about to change
	}
	if m.SaysEqual() {
		theirs = x.ours
	}

	// Only a debt appears in every ACK, and release 0.14 omits even that.
	showsAllDoubts := state.IsDebt(m.Doubts) && len(m.Batches) == 0
	canRepay := rc.state.CanBeRepaidBy(state.AccountOf(theirs, m))
	switch {
	case rc.rulingOn(p) == byResync && (canRepay || !showsAllDoubts):
	case canRepay:
		rc.setRuling(p, undecided)
	default:
		rc.setRuling(p, byAck)
	}

	if rc.mayBeCreditor(p) && rc.state.IsClean() && !rc.audit.failed {
		rc.requestResyncWith(p)
	}
}

// recordDisputes records whether the resync's peer retains an update of r that this node has
// given up for a replacement that never came. theirs lists the updates that only the peer retains.
func (rc *recovery) recordDisputes(r *state.Replica, theirs []message.RepairDot) {
	isDisputed := func(d message.RepairDot) bool {
		return rc.state.RejectsDoubted(clock.Dot{Replica: r.ID, Version: d.Version})
	}
	if rc.state.Doubts() == nil || !slices.ContainsFunc(theirs, isDisputed) {
		return
	}
	if rc.resync.disputed == nil {
		rc.resync.disputed = map[clock.Replica]bool{}
	}
	rc.resync.disputed[r.ID] = true
}

// onSpared records that the resync's peer lacks d, but has not declared it dead. If its account
// covers d, the peer does not yet use its A to declare updates dead. It then cannot repay a debtor,
// which rejects its tombstones.
func (rc *recovery) onSpared(d clock.Dot) {
	rs := &rc.resync
	if rs.account != nil && rs.account.Covers(d) && rc.state.Doubts() != nil && rc.state.IsCollecting() {
		rs.account = nil
	}
}

// settleDoubts ends the doubts that the account of a finished resync covers. It rules out a peer
// whose ACKs would otherwise call for one useless resync after another.
func (rc *recovery) settleDoubts(rs *resync) {
	if rs.account != nil {
		rc.state.AdoptPrunings(rs.account)
		rc.state.Repay(rs.account, rs.disputed)
	}

	mayOverstate := rs.account == nil || rs.peerHasDoubts || len(rs.disputed) > 0
	if rs.cleanPeer && mayOverstate {
		rc.setRuling(rs.peer, byResync)
	}
}

// queryCreditors starts exchanges with the peers that may end this node's doubts.
func (e *Engine) queryCreditors(now time.Time, out *Output) {
	rc := &e.recovery
	if rc.state.Doubts() == nil || !e.Clean() || rc.isResyncing(now) {
		return
	}
	if rc.audit.failed {
		e.followFailedAudit(now, out)
		return
	}
	e.querySome(now, e.peers.alive, rc.mayBeCreditor, out)
}

// writeOffDebt ends a debt that no node is expected to repay.
func (e *Engine) writeOffDebt(now time.Time) {
	if !e.state.IsInDebt() || !e.Clean() || e.mayCreditorReturn(now) {
		return
	}
	if !slices.ContainsFunc(e.peers.alive, e.recovery.mayBeCreditor) {
		e.state.WriteOff()
	}
}

// mayCreditorReturn reports whether to keep the debt for a node that is not a live peer.
func (e *Engine) mayCreditorReturn(now time.Time) bool {
	since := e.state.InDebtSince()

	// Retire and ExcludeAfter leave a pin when they give up the missing voters.
	pinnedAt := time.UnixMilli(int64(e.voters.seats.Pinned()))
	isGivenUp := pinnedAt.After(since.Add(-e.cfg.RemoveAfter))
	if isGivenUp && e.voters.view(now).HasAllVoters() {
		return false
	}

	// New nodes can restore the majority before ExcludeAfter has to.
	age := e.Time(now).Sub(since)
	if e.cfg.ExcludeAfter > 0 && age >= e.cfg.ExcludeAfter {
		return false
	}

	// This node may not have heard of the creditor of a young debt yet.
	return age < e.cfg.RemoveAfter || (age < MaxAbsence && e.isSomeoneAway(now))
}

// isSomeoneAway reports whether a node that is not a member may return with its state.
func (e *Engine) isSomeoneAway(now time.Time) bool {
	v := e.voters.view(now)
	if e.cfg.maxAbsence() == 0 { // no reserve tracks the excluded nodes
		return len(v.Unreachable()) > 0
	}
	return !v.HasAllVoters() || v.Has(members.Absent|members.Reserved)
}
