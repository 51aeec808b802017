package engine

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// incarnation tracks whether this node may still write under its replica ID, state.self.
//
// An incarnation ends in one of two ways. A node that shuts down goes through the phases in order. A
// node whose ID is used by another writer, or was retired by its peers, starts a new incarnation and
// reissues the writes that its peers lack (R1, R13). That can happen in any phase.
type incarnation struct {
	cfg *Config

	phase     phase
	joinUntil time.Time     // when this node stops waiting for admission, or zero once it is admitted
	published clock.Version // the highest version of this incarnation that a peer is known to have
	startedAt time.Time     // when this incarnation began, or zero for the first one of the process
	reissued  uint64        // the number of times that this node has reissued writes

	conflicted bool          // another writer uses this ID, so a new incarnation is due
	forkedAt   clock.Version // the first version at which the two writers differ, or 0 if it is unknown
	restamper  *restamper    // the timestamps for the writes to reissue, or nil if they keep theirs
	quarantine quarantine
}

// A phase is a stage in the orderly shutdown of an incarnation.
type phase uint8

const (
	running   phase = iota
	departing       // it has retired itself, and writes no more
	departed        // a peer has learned of the retirement
)

// canRenew reports whether this node may take a new epoch.
func (inc *incarnation) canRenew(now time.Time) bool {
	return inc.startedAt.IsZero() || now.Sub(inc.startedAt) >= inc.cfg.Timeout
}

func (inc *incarnation) isJoining(now time.Time) bool {
	return !inc.joinUntil.IsZero() && now.Before(inc.joinUntil)
}

// depart moves from running to departing.
func (inc *incarnation) depart() {
	if inc.phase == running {
		inc.phase = departing
	}
}

// confirmDeparture moves from departing to departed.
func (inc *incarnation) confirmDeparture() {
	if inc.phase == departing {
		inc.phase = departed
	}
}

// resume moves back to running. The incarnation stays retired, so the node starts a new one.
func (inc *incarnation) resume() { inc.phase = running }

// markConflict records that another writer uses this node's replica ID.
func (inc *incarnation) markConflict() { inc.conflicted = true }

// markFork records that another writer has used the dot of u for u. The writes that are reissued get
// later timestamps than u, so that they win, unless u is later than limit.
func (inc *incarnation) markFork(u *model.Update, limit clock.Timestamp) {
	inc.markConflict()
	if inc.forkedAt == 0 || u.Version < inc.forkedAt {
		inc.forkedAt = u.Version
	}
	if inc.restamper == nil {
		inc.restamper = new(restamper)
	}
	if u.Time <= limit {
		inc.restamper.last = max(inc.restamper.last, u.Time)
	}
}

// renew starts a new incarnation without a conflict, and returns the timestamps for its reissued writes.
func (inc *incarnation) renew(now time.Time) *restamper {
	times := cmp.Or(inc.restamper, new(restamper))
	inc.startedAt, inc.published, inc.conflicted, inc.forkedAt, inc.restamper = now, 0, false, 0, nil
	return times
}

// Join has the same effect as Config.Joining. The engine must not have been used yet, except to
// restore its state.
func (e *Engine) Join(now time.Time) {
	e.incarnation.joinUntil = now.Add(e.cfg.JoinTimeout)
	if !e.state.restoredUntil.IsZero() {
		e.state.restoredUntil = now.Add(e.cfg.Timeout)
	}
}

// IsJoining reports whether this node is still waiting for a member to admit it (R11). Admission
// delivers that member's clock, which ensures that this node's writes are later than anything the
// members may have collected.
func (e *Engine) IsJoining(now time.Time) bool { return e.incarnation.isJoining(now) }

// checkAdmission ends the waiting when an ACK admits this node, or when all living peers wait
// as well: somebody must begin.
func (e *Engine) checkAdmission(ack *Message) {
	if e.incarnation.joinUntil.IsZero() {
		return
	}
	if ack.Admits || e.peers.counts.joining == len(e.peers.alive) {
		e.incarnation.joinUntil = time.Time{}
	}
}

// checkOwnEpochs looks in a peer's vector for replicas of this node's name. One that
// is newer than this one, or is this one with updates that this one never wrote,
// shows an incarnation that this one does not descend from: take a new epoch
// (R1).
func (e *Engine) checkOwnEpochs(now time.Time, theirs *vector.Vector, out *Output) {
	newest := e.state.self
	for d := range theirs.From(e.state.self) {
		if d.Replica.Node != e.state.self.Node || d.Replica.Epoch == math.MaxUint64 {
			break
		}
		switch {
		case d.Replica != e.state.self:
			newest = d.Replica
		case d.Version > e.state.lookup(e.state.self).version:
			e.incarnation.markConflict()
		}
	}
	if newest != e.state.self || e.incarnation.conflicted {
		e.renewIncarnation(now, newest, out)
	}
}

// recordPublished notes how much of what was written here, or is passed on for somebody, has arrived
// where this vector comes from.
func (e *Engine) recordPublished(theirs *vector.Vector) {
	if last := e.inherited.last; last.Version > 0 && len(e.inherited.pending) == 0 && theirs.Version(last.Replica) >= last.Version {
		e.inherited.delivered = true
	}
	if v := theirs.Version(e.state.self); v <= e.state.lookup(e.state.self).version {
		e.incarnation.published = max(e.incarnation.published, v)
	}
}

// renewIncarnation makes this node a new replica, later than newest, and issues again what others are not
// known to have of the old one. If that identity was stolen, they are to tell first what they have:
// see aside. At most one new epoch is taken per Timeout, so that two nodes of one name do not flood
// the cluster with replicas.
func (e *Engine) renewIncarnation(now time.Time, newest clock.Replica, out *Output) {
	if !e.incarnation.canRenew(now) {
		return
	}
	next := e.nextEpoch(now, newest)
	if e.state.getOrAddReplica(next) == nil {
		return
	}
	old, known := e.state.lookup(e.state.self), e.keptThrough()
	if e.incarnation.conflicted && e.incarnation.forkedAt == 0 {
		e.incarnation.forkedAt = e.firstRecentWrite(now, old, known)
	}
	if e.incarnation.forkedAt > 0 {
		known = min(known, e.incarnation.forkedAt-1)
	}
	own := slices.Collect(old.log.After(known))
	switch {
	case e.incarnation.conflicted && !e.state.isRetired(e.state.self):
		own = e.startQuarantine(now, old, known, out)
	case e.incarnation.restamper != nil: // what is issued again with an earlier time they would hide
		for _, en := range own {
			e.state.withdraw(old, en, out)
		}
		e.stats.Redated += uint64(len(own))
	}
	e.time.latestSeen, e.time.lastWrite = max(e.time.latestSeen, e.time.lastWrite.time), writeTime{}
	e.startIncarnation(now, next, own, out)
}

// maxEpochJitter is how far ahead of the clock a new epoch may be, in milliseconds. Two lives that do not know of each
// other choose at random, and hardly ever the same one. Until the clock has caught up, a node that restarts without
// its state has to choose again.
const maxEpochJitter = 1 << 20

// nextEpoch returns an identity of this node that is later than newest. Who has met another
// life of its name has a clock that stepped back, or a double. Then there may be still others
// of which no one told, with epochs near this one.
func (e *Engine) nextEpoch(now time.Time, newest clock.Replica) clock.Replica {
	next := clock.Replica{Node: e.state.self.Node, Epoch: max(uint64(max(e.time.wall(now).UnixMilli(), 0)), newest.Epoch+1)}
	if e.incarnation.conflicted || newest.Epoch > e.state.self.Epoch || next.Epoch == newest.Epoch+1 {
		next.Epoch += uint64(e.cfg.Rand.Int63n(maxEpochJitter))
	}
	return next
}

// startIncarnation makes this node another replica, which issues own updates again.
func (e *Engine) startIncarnation(now time.Time, next clock.Replica, own []updates.Entry, out *Output) {
	e.stats.Epochs++
	e.state.self = next
	e.state.census.Touch(next.Node)
	e.reissue(now, own, e.incarnation.renew(now), out)
}

// reissue issues updates of earlier lives of this node again, with other times, but for those of
// spaces without a model.
func (e *Engine) reissue(now time.Time, own []updates.Entry, times *restamper, out *Output) {
	e.incarnation.reissued++
	own = slices.DeleteFunc(own, func(en updates.Entry) bool { return e.state.spaces[en.Update.Space].model == nil })
	self := e.state.getOrAddReplica(e.state.self)
	if self == nil {
		return // there are too many replicas to write anything
	}
	for _, u := range renumber(own, e.state.self, self.version) {
		times.restamp(u)
		e.time.hlc.Observe(u.Time)
		e.issue(self, e.state.spaces[u.Space], []*model.Update{u}, out)
	}
	e.announce(now)
}

// keptThrough returns up to which version this node's updates need not be issued again when it takes a
// new epoch: others know those, and may have dropped them since.
func (e *Engine) keptThrough() clock.Version {
	if final, ok := e.state.final(e.state.self); ok {
		return final
	}
	return e.incarnation.published
}

// renewIfRetired makes this node a new replica if its life is over for others (R13).
func (e *Engine) renewIfRetired(now time.Time, out *Output) {
	if e.incarnation.phase != running || !e.state.isRetired(e.state.self) {
		return
	}
	t := e.state.retired.Of(e.state.self.Node)
	old, known := e.state.self, e.keptThrough()
	e.renewIncarnation(now, clock.Replica{Node: old.Node, Epoch: members.Latest(t)}, out)
	if e.state.self == old {
		return // not yet
	}
	e.stats.Anew++
	if r := e.state.lookup(old); r != nil && r.version > known {
		e.retract(r, known, out)
	}
	if e.IsVanished(old) {
		e.prune(*t)
	}
}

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
