package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// quarantine is what this node wrote under an identity that was stolen, until others have told what they
// know under it. The thief may be this node itself: where a machine is restored with its memory, a
// life goes on from an earlier moment. Then others know most of this, and may have deleted it since.
type quarantine struct {
	replica clock.Replica
	kept    clock.Version   // up to here the log has what this node wrote; what follows there is others'
	updates []updates.Entry // what this node wrote after that, ascending
	since   time.Time       // when it was put here
}

// isOwn reports whether the log has an update that this node wrote under the stolen identity.
func (a *quarantine) isOwn(u *model.Update) bool {
	return u.Replica == a.replica && u.Version <= a.kept
}

// startQuarantine puts aside what old, this node's stolen identity, has after a version that others surely
// know, and returns what they surely do not: what was written after the fork, if one was seen, and
// what had been put aside of an earlier life.
func (e *Engine) startQuarantine(now time.Time, old *replica, known clock.Version, out *Output) []updates.Entry {
	again := e.incarnation.quarantine.updates
	e.incarnation.quarantine = quarantine{replica: old.id, kept: old.version}
	e.quarantineAfter(now, old, known, out)
	if own := e.incarnation.quarantine.updates; e.incarnation.forkedAt > 0 {
		i, _ := slices.BinarySearchFunc(own, e.incarnation.forkedAt, func(en updates.Entry, v clock.Version) int { return cmp.Compare(en.Update.Version, v) })
		e.incarnation.quarantine.updates, again = own[:i:i], append(again, own[i:]...)
	}
	return again
}

// firstRecentWrite returns the first version that others know and that was written within a Timeout; 0: there is
// none. The thief may have used it at the same time, and be known to others still: only what is issued
// again takes the place of all copies, so that both updates stay.
func (e *Engine) firstRecentWrite(now time.Time, old *replica, known clock.Version) clock.Version {
	since := clock.TimestampOf(e.Time(now).Add(-e.cfg.Timeout))
	for en := range old.log.After(0) {
		if en.Update.Version <= known && en.Update.Time > since {
			return en.Update.Version
		}
	}
	return 0
}

// quarantineAfter takes all that follows a version out of r, a replica that was this node and was stolen.
// This node is dirty until it knows what others have there: it does not know any more what it told
// them.
func (e *Engine) quarantineAfter(now time.Time, r *replica, kept clock.Version, out *Output) {
	a := &e.incarnation.quarantine
	var own []updates.Entry
	for _, en := range slices.Collect(r.log.After(kept)) {
		if a.isOwn(en.Update) {
			own = append(own, en)
		}
		e.state.withdraw(r, en, out)
	}
	a.updates, a.kept, a.since = append(own, a.updates...), kept, now
	e.state.forgetSuccessors()
	e.recovery.endResync()
	known := r.head
	e.state.advance(r, kept)
	e.state.raiseHorizon(r, known)
	e.state.dirtySince = now
}

// resolveQuarantine issues again what was put aside and others do not have. They know one line of updates:
// what follows the first difference is missing there, too, and what comes before it and is not
// retained is dead. If they do not tell within a Timeout, all is issued again.
func (e *Engine) resolveQuarantine(now time.Time, out *Output) {
	a := &e.incarnation.quarantine
	if len(a.updates) == 0 {
		return
	}
	own := a.updates
	r, last := e.state.lookup(a.replica), own[len(own)-1].Update.Version
	final, retired := e.state.final(a.replica)
	switch {
	case e.IsVanished(a.replica):
		own = nil
	case r != nil && (r.version >= last || retired && r.version >= final):
		for len(own) > 0 && !r.surelyLacks(own[0]) {
			own = own[1:]
		}
	case now.Sub(a.since) < e.cfg.Timeout:
		return
	}
	a.updates = nil
	if len(own) > 0 {
		e.reissue(now, own, &restamper{last: e.time.hlc.Next(e.Time(now))}, out) // later than all of this life
	}
}

// surelyLacks reports whether others surely do not know an update under its dot. They have another one
// there; or none, but a later one whose time is earlier.
func (r *replica) surelyLacks(own updates.Entry) bool {
	u := own.Update
	if have, ok := r.log.Get(u.Version); ok {
		return have.Content != own.Content
	}
	next := r.log.Next(u.Version)
	return u.Version > r.version || next != nil && next.Time < u.Time
}

// findForks looks in a batch for updates that are retained here with another
// content: two writers used one identity (R1).
func (e *Engine) findForks(now time.Time, r *replica, b *Batch, out *Output) {
	for _, u := range b.Updates {
		if u.Version > r.version {
			return
		}
		if en, ok := r.log.Get(u.Version); ok {
			if content := e.hasher.Content(u); content != en.Content {
				e.resolveFork(now, r, en, u, content, out)
			}
		}
	}
}

// resolveFork settles two contents of one dot: the larger hash wins, here and, by
// repair, everywhere. If it is this node's own identity, it needs another.
func (e *Engine) resolveFork(now time.Time, r *replica, have updates.Entry, u *model.Update, content uint64, out *Output) {
	e.stats.Forks++
	switch {
	case r.id == e.state.self: // what was written here is about to be issued again under another
		e.incarnation.markFork(u, e.time.maxAccepted(now))
		return
	case e.incarnation.quarantine.isOwn(have.Update):
		e.quarantineAfter(now, r, u.Version-1, out)
		return
	case content < have.Content:
		return
	}
	e.state.withdraw(r, have, out)
	e.state.forgetSuccessors()
	if s := e.state.getOrAddSpace(u.Space); s != nil {
		e.state.integrate(r, s, e.hasher.OfEntry(updates.Entry{Update: copyUpdate(r, s, u), Content: content}), out)
	}
}
