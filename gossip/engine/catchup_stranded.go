package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// An initial sync is stranded if no live member is synced, and it waits for a node that is gone, either directly or
// through a peer that does. This file decides when that wait ends or counts as stalled.
//
// An orchestrator replaces nodes that don't become ready, so the wait can outlast every node that takes part in it.
// Nodes therefore pass on its duration in their ACKs.

// strandedWait is the state of that wait.
type strandedWait struct {
	since     time.Time // when the first node began to wait, or zero if the sync is not stranded
	notBefore time.Time // when this node last lost a source; an earlier start belongs to an earlier wait
	abandoned bool      // the sync continues without the nodes that are gone
	excusedAt time.Time // when the sync last waited for no live peer, or for nodes that are gone
}

func isLive(p *peer) bool { return p.state == PeerAlive }

func hasFailed(p *peer) bool { return p.state == PeerFailed }

func isStrandedPeer(p *peer) bool { return p.state == PeerAlive && p.goal.stranded }

// awaitsAny reports whether match is true of a peer whose vector or state is missing.
func (is *initialSync) awaitsAny(match func(*peer) bool) bool {
	return slices.ContainsFunc(is.ahead, match) || slices.ContainsFunc(is.silent, match)
}

// awaitedNames returns the sorted names of the peers for which awaitsAny is true.
func (is *initialSync) awaitedNames(match func(*peer) bool) (names []string) {
	for _, p := range slices.Concat(is.ahead, is.silent) {
		if match(p) {
			names = append(names, p.name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// missesNodes reports whether the vector or state of a node that is gone is missing.
func (is *initialSync) missesNodes() bool { return len(is.lost) > 0 || is.awaitsAny(hasFailed) }

// awaitsGone reports whether the sync still waits for such a node.
func (is *initialSync) awaitsGone() bool { return !is.stranded.abandoned && is.missesNodes() }

func (is *initialSync) isStranded() bool {
	isSource := func(p *peer) bool { return p.state == PeerAlive && p.goal.completeness == complete }
	if is.hasSyncedState || slices.ContainsFunc(is.ahead, isSource) {
		return false
	}
	return is.missesNodes() || is.awaitsAny(isStrandedPeer)
}

// reviewStranded begins or ends the wait, and abandons it after Config.ExcludeAfter.
func (is *initialSync) reviewStranded(now time.Time) {
	w := &is.stranded
	switch {
	case !is.isStranded():
		w.since = time.Time{}
		w.abandoned = false
	case w.since.IsZero():
		w.since = now
	case is.cfg.ExcludeAfter > 0 && now.Sub(w.since) >= is.cfg.ExcludeAfter:
		w.abandoned = true
	}
	if w.isWaiting() || is.hasSyncedState || !is.awaitsAny(isLive) {
		w.excusedAt = now
	}
}

func (w *strandedWait) isWaiting() bool { return !w.since.IsZero() && !w.abandoned }

// noteLoss restarts the wait if a peer that has just failed or left was a source: it knew of no missing
// state, and had some that this node lacks.
func (is *initialSync) noteLoss(now time.Time, p *peer) {
	if g := p.goal; g != nil && g.completeness != partial && !is.reaches(now, g, false) {
		is.stranded = strandedWait{since: now, notBefore: now, excusedAt: now}
	}
}

// strandedFor returns the value of Message.Stranded. A node reports only a direct wait, or two nodes would keep each
// other stranded. A refilling node reports none, because its peers must never stop waiting for it.
func (is *initialSync) strandedFor(now time.Time) time.Duration {
	if is.stranded.since.IsZero() || is.refilling || !is.missesNodes() {
		return 0
	}
	return max(now.Sub(is.stranded.since).Truncate(time.Millisecond), time.Millisecond)
}

// observeStranded adopts the wait in a peer's ACK, if it began before this node's.
func (is *initialSync) observeStranded(now time.Time, g *goal, ack *message.Message) {
	g.observeAck(ack)
	if !g.stranded {
		return
	}
	w := &is.stranded
	since := now.Add(-ack.Stranded)
	if since.Before(w.notBefore) {
		since = w.notBefore
	}
	if w.since.IsZero() || since.Before(w.since) {
		w.since = since
	}
}

// abandonGone makes a stranded sync continue without the nodes that are gone. This node then becomes synced, which
// ends the wait of its peers too.
func (is *initialSync) abandonGone() { is.stranded.abandoned = is.isStranded() }

// goneSources returns the sorted names of the nodes for which a stranded sync waits. Peers don't say which nodes
// they are waiting for, so the missing voters stand in for those.
func (e *Engine) goneSources(now time.Time) []string {
	is := &e.initialSync
	if !is.isStranded() {
		return nil
	}
	names := slices.AppendSeq(is.awaitedNames(hasFailed), maps.Keys(is.lost)) // order: sorted below
	if is.awaitsAny(isStrandedPeer) {
		names = append(names, e.MissingVoters(now)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// stopAwaitingRetired takes a node that the caller retires out of the initial sync.
func (e *Engine) stopAwaitingRetired(now time.Time, node string) {
	is := &e.initialSync
	isLast := slices.Equal(e.goneSources(now), []string{node})
	is.dropGoal(node)
	if isLast {
		is.abandonGone()
	}
}

// stopAwaitingUnreachable ends the wait for the nodes that [Engine.RetireUnreachable] could not retire: those that
// only peers know, and those that have left. The latter may be restarting, so they must be overdue.
func (e *Engine) stopAwaitingUnreachable(now time.Time, hasRetired bool) {
	is := &e.initialSync
	isOverdue := is.stranded.isWaiting() && now.Sub(is.stranded.since) >= e.SourceTimeout()
	if isOverdue || (hasRetired && !is.missesNodes()) {
		is.abandonGone()
	}
}

// OverdueSources reports whether [Engine.Synced] has waited for nodes that are gone for longer than they are expected
// to stay away, and returns their sorted names if it knows them. The wait ends when they return or are retired.
// It is never overdue with Config.ExcludeAfter, which ends it too. It must not run concurrently with readers.
func (e *Engine) OverdueSources(now time.Time) (names []string, overdue bool) {
	is := &e.initialSync
	limit := e.SourceTimeout()
	waited := now.Sub(is.stranded.since)
	if len(is.lost) == 0 && is.awaitsAny(hasFailed) {
		waited /= 2 // the removal of those peers may end the wait, unless further ones keep failing
	}
	if e.cfg.ExcludeAfter > 0 || !is.stranded.isWaiting() || waited < limit {
		return nil, false
	}
	return e.goneSources(now), true
}

// OverduePeers returns the sorted names of the live peers for which [Engine.Synced] has waited for
// [Engine.SourceTimeout] without progress, while it knew of no node that is gone. They don't
// answer, or are refilling. Their line may also just be congested, so a
// Config.RemoveAfter below the default does not shorten this wait.
func (e *Engine) OverduePeers(now time.Time) []string {
	is := &e.initialSync
	timeout := max(e.SourceTimeout(), defaultRemoveAfter)
	if min(now.Sub(is.since), now.Sub(is.stranded.excusedAt)) < timeout {
		return nil
	}
	return is.awaitedNames(isLive)
}

// SourceTimeout returns how long a sync goes without a source before it counts as stalled. That is 30 seconds more
// than Config.RemoveAfter, because the removal of a failed peer can complete the sync.
func (e *Engine) SourceTimeout() time.Duration {
	return max(e.cfg.RemoveAfter, e.cfg.RemoveAfter+repairStall) // the sum can overflow
}
