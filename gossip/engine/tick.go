package engine

import (
	"time"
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
	if turn, ok := e.serving.next(); ok && turn.Before(next) {
		next = turn
	}
	if rest := e.broadcast.links.ResumeAt(); !rest.IsZero() && rest.Before(next) {
		next = rest
	}
	if again := e.acks.Next(); !again.IsZero() && again.Before(next) {
		next = again
	}
	if again := e.initialSync.retryAt; !again.IsZero() && again.Before(next) {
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
	e.voters.addUnseen() // before the steps that need a majority
	if now.Before(e.rounds.Next()) {
		if e.collector.unfinished {
			e.runCollection(now)
		}
		if again := e.initialSync.retryAt; !again.IsZero() && !now.Before(again) {
			e.queryMembers(now, false, &out)
			e.broadcast.preferLinks(&out)
		}
		e.answerAckRequests(now, &out)
		return out
	}
	e.expireExchanges(now, &out)
	e.voters.forgetAbsent(now)
	e.retryResync(now, &out)
	e.recovery.concludeSurvey(now, &out)
	e.state.advanceAccounted()
	e.checkTimestamps(now, &out)
	e.publishInherited(now, &out)
	e.resolveQuarantine(now, &out)
	e.voters.view(now) // even if unused, so that the census drops departed nodes and no work piles up
	e.voters.dropObsoleteReports(now)
	e.hurrySeats(now)
	e.runCollection(now)
	e.answerAckRequests(now, &out)
	e.updateBridge(now, &out)
	p, alone := e.chooseRoundPeer(now)
	e.rounds.Start(now, alone)
	if p != nil && (e.spareQueries(now) > 0 || now.Sub(e.lastRound).Abs() >= e.cfg.Interval) {
		e.lastRound = now
		e.startExchange(now, p, &out)
	}
	if p != nil && e.rounds.Interval() < e.cfg.Interval && !e.broadcast.isLinked() && e.spareQueries(now) > 0 {
		p = e.choosePartner(now, 1)
		if p != nil {
			e.startExchange(now, p, &out)
		}
	}
	e.syncStreamPeers(now, &out)
	e.queryMembers(now, true, &out)
	e.findHandoffPeers(now, &out)
	e.allowForRecovery(now)
	e.allowForQueues(now)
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
	e.rounds.WakeSoon(now) // rounds recover what links lose
}
