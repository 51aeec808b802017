package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/schedule"
)

// Next returns the time at which [Engine.Tick] should next be called.
func (e *Engine) Next() time.Time {
	next := e.rounds.Next()
	if due, ok := e.nextExpiry(); ok && due.Before(next) {
		next = due
	}
	if e.collector.unfinished && e.collector.collectAt.Before(next) {
		next = e.collector.collectAt
	}
	if len(e.serveQueue) > 0 && e.serveAt.Before(next) {
		next = e.serveAt
	}
	if rest := e.broadcast.links.ResumeAt(); !rest.IsZero() && rest.Before(next) {
		next = rest
	}
	if again := e.acks.Next(); !again.IsZero() && again.Before(next) {
		next = again
	}
	return next
}

// Tick does the work that is due at now. It expires updates, sends the next part of a peer's
// catch-up, resumes paused links, ends exchanges that timed out, collects tombstones, and starts a
// gossip round. Call it at or after [Engine.Next]. Calling it earlier is harmless.
func (e *Engine) Tick(now time.Time) Output {
	var out Output
	e.time.read(now)
	e.state.expireDue(now, &out)
	e.serveNext(now, &out)
	if rest := e.broadcast.links.ResumeAt(); !rest.IsZero() && !now.Before(rest) {
		e.broadcast.links.Wake()
		out.Fresh = true
	}
	e.retryAckRequests(now, &out)
	if now.Before(e.rounds.Next()) {
		if e.collector.unfinished {
			e.runCollection(now)
		}
		e.answerAckRequests(now, &out)
		return out
	}
	e.expireExchanges(now)
	e.roster.forgetAbsent(now)
	e.retryResync(now, &out)
	e.recovery.concludeSurvey(now, &out)
	e.state.advanceAccounted()
	e.checkTimestamps(now, &out)
	e.publishInherited(now, &out)
	e.resolveQuarantine(now, &out)
	e.roster.view(now) // even if unused, so that the census drops departed nodes and no work piles up
	e.runCollection(now)
	e.answerAckRequests(now, &out)
	p, alone := e.chooseRoundPeer(now)
	e.rounds.Start(now, alone)
	if p != nil {
		e.startExchange(now, p, &out)
	}
	if p != nil && e.rounds.Interval() < e.cfg.Interval && !e.broadcast.isLinked() {
		if p = e.choosePartner(now, 1); p != nil {
			e.startExchange(now, p, &out)
		}
	}
	e.syncStreamPeers(now, &out)
	e.queryMembers(now, &out)
	e.findHandoffPeers(now, &out)
	e.broadcast.preferLinks(&out)
	return out
}

// Hurry brings the next round forward, as a change to the version vector does. A node calls it to
// hand off its updates before it leaves.
func (e *Engine) Hurry(now time.Time) { e.rounds.Hurry(now, len(e.peers.all)) }

// announce makes sure that peers learn of new updates. If some wanted link is down, it hurries the
// next round.
func (e *Engine) announce(now time.Time) {
	if !e.broadcast.isLinked() {
		e.Hurry(now)
		return
	}
	e.rounds.Wake() // rounds recover what links lose
}

// expireExchanges ends the exchanges and digests that have timed out, and drops silent non-members.
func (e *Engine) expireExchanges(now time.Time) {
	e.broadcast.links.Expire(now, e.cfg.Timeout)
	e.broadcast.updateRoom(now)
	for _, p := range slices.Clone(e.peers.active) {
		if p.outgoing != nil && now.Sub(p.outgoing.lastActive) >= e.cfg.Timeout {
			e.endExchange(p)
		}
		if p.incoming != nil && now.Sub(p.incoming.lastActive) >= e.cfg.Timeout {
			p.incoming = nil
		}
		for i, a := range p.assemblies.get() {
			if a != nil && now.Sub(a.lastActive) >= e.cfg.Timeout {
				p.assemblies.edit()[i] = nil
			}
		}
		if p.outgoing == nil && p.incoming == nil {
			p.pulls = nil
			if p.state == PeerRemoved && e.recovery.resync.peer != p && now.Sub(p.lastHeard) >= e.cfg.Timeout {
				e.dropPeer(p.name)
			}
		}
		if p.isIdle() && e.catchup.peer != p {
			p.active = false
			p.assemblies.reset()
			e.peers.active.remove(p)
		}
	}
}

// idlePeers is a view of a list without the peers that are busy.
type idlePeers struct {
	all  peerList
	busy []int // the indexes of the busy peers, ascending
}

func (f idlePeers) len() int { return len(f.all) - len(f.busy) }

// at returns the nth idle peer.
func (f idlePeers) at(n int) *peer {
	for _, busy := range f.busy {
		if busy <= n {
			n++
		}
	}
	return f.all[n]
}

// idlePeers returns the peers in a state that have no exchange in progress.
func (e *Engine) idlePeers(now time.Time, s PeerState) idlePeers {
	f := idlePeers{all: *e.peers.inState(s)}
	for _, p := range e.peers.active {
		if p.state == s && e.isBusy(now, p) {
			place, _ := f.all.search(p.name)
			f.busy = append(f.busy, place)
		}
	}
	return f
}

// scheduledPartner returns the schedule's partner for the round at now, or for the round that is
// ahead rounds later in the same cycle. It returns nil if there is no live peer.
func (e *Engine) scheduledPartner(now time.Time, ahead uint64) *peer {
	if len(e.peers.alive) == 0 {
		return nil
	}
	round := uint64(now.UnixNano()) / uint64(e.rounds.Interval())
	n := schedule.Partner(round, ahead, e.peers.selfIndex, len(e.peers.alive)+1, e.hasher.Names)
	if n > e.peers.selfIndex {
		n--
	}
	return e.peers.alive[n]
}

// failedPeerOdds makes one round in ten try a failed peer, in case a partition has healed.
const failedPeerOdds = 10

// chooseRoundPeer returns the peer for the next round, or nil if no peer is idle. It also reports
// whether this node has no peers at all.
func (e *Engine) chooseRoundPeer(now time.Time) (p *peer, alone bool) {
	alone = len(e.peers.alive) == 0 && len(e.peers.failed) == 0
	failed, rng := e.idlePeers(now, PeerFailed), e.cfg.Rand
	if failed.len() > 0 && (e.idlePeers(now, PeerAlive).len() == 0 || rng.Intn(failedPeerOdds) == 0) {
		return failed.at(rng.Intn(failed.len())), alone
	}
	return e.choosePartner(now, 0), alone
}

// choosePartner returns the scheduled partner or, if that one is busy, a random idle live peer. It
// returns nil if there is none.
func (e *Engine) choosePartner(now time.Time, ahead uint64) *peer {
	alive := e.idlePeers(now, PeerAlive)
	if alive.len() == 0 {
		return nil
	}
	if p := e.scheduledPartner(now, ahead); !e.isBusy(now, p) {
		return p
	}
	return alive.at(e.cfg.Rand.Intn(alive.len()))
}
