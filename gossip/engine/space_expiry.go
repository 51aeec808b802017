package engine

import (
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// maxExpirePerCall is roughly how many updates one call expires, so that it does not hold its
// caller's lock for long.
const maxExpirePerCall = 512

// Expire expires the updates whose TTL has passed. Step and Tick do this too, so a caller needs
// Expire only just before it reads a model. One call does a limited amount of work; see
// [Engine.Overdue].
func (e *Engine) Expire(now time.Time) Output {
	var out Output
	e.time.read(now)
	e.state.expireDue(now, &out)
	return out
}

// Overdue reports whether [Engine.Expire] has work left among the updates that expire at or before
// through. It may have, even after a call that expired nothing.
func (e *Engine) Overdue(now time.Time, through clock.Timestamp) bool {
	at, ok := e.state.expiryTime(now)
	return ok && e.state.expiries.Len() > 0 && e.state.expiries.First().Time <= min(at, through)
}

// Expiring reports whether a space has expired only some of the updates that share an expiry time.
// This happens only with Config.SplitExpiry. The space's model must then not be read, except by the
// consumers of Output.Changed. Call [Engine.Expire] until the result is false.
func (e *Engine) Expiring(space string) bool {
	if !e.AnyExpiring() {
		return false
	}
	s := e.state.spaces[space]
	return s != nil && s.midExpiry
}

// AnyExpiring reports whether [Engine.Expiring] is true for any space.
func (e *Engine) AnyExpiring() bool { return e.state.split.at != 0 }

// An expirySplit is a group of updates with one expiry time, of which only some have expired.
//
// A model hides the whole group on the first call to its Expire method, but corrects its counts and
// sums one update at a time. They are wrong until the last call, and would stay wrong if an update of
// the group were superseded or discarded. So nothing else may change the model meanwhile. Local writes
// and messages fail with ErrExpiring, collection is postponed, and scrubbing does not verify the
// model. The rare operations that cannot wait call [state.finishExpiry].
type expirySplit struct {
	at         clock.Timestamp // the expiry time, or 0 if no group is split
	unreported Output          // expiries from calls that return no Output; expireDue reports them
}

// expiryTime returns the time through which updates are to expire, if that is known. A split group is
// finished before any later update expires, so that its spaces are usable in between.
func (st *state) expiryTime(now time.Time) (clock.Timestamp, bool) {
	if st.split.at != 0 {
		return st.split.at, true
	}
	return st.time.expiryTime(now)
}

// expireDue tells the models which updates have expired, in order of expiry. Such an update is
// dead, and waits to be collected like a tombstone. No message is sent, because each node expires
// its own copy.
//
// Expiry advances the hybrid clock. So an update stays expired if the wall clock steps back, and
// later writes have later timestamps.
func (st *state) expireDue(now time.Time, out *Output) {
	at, ok := st.expiryTime(now)
	if !ok {
		return
	}
	if late := &st.split.unreported; late.Changed != nil {
		out.Changed, late.Changed = append(out.Changed, late.Changed...), nil
	}
	if cut := st.expireThrough(at, maxExpirePerCall, out); cut != 0 || st.split.at != 0 {
		st.markSplit(cut)
	}
}

// expireThrough expires the updates that are due at or before at, and stops after about limit of them.
// If it stops among updates that expire together, it returns their expiry time.
func (st *state) expireThrough(at clock.Timestamp, limit int, out *Output) (cut clock.Timestamp) {
	var last collect.Item[source]
	var written clock.Timestamp // the timestamp of the update of last
	groupStart := 0
	for n := 0; st.expiries.Len() > 0 && st.expiries.First().Time <= at; n++ {
		item := st.expiries.First()
		en, ok := item.Replica.entry(item.Version)
		switch {
		case item.Time != last.Time && n >= limit:
			return 0
		case item.Time != last.Time:
			groupStart = n
		case n-groupStart < limit || !st.cfg.SplitExpiry:
		case item.Replica != last.Replica, item.Version-last.Version >= MaxJoined, ok && en.Update.Time != written:
			return item.Time // between two writes, so that watches see each of them expire as a whole (R15)
		}
		st.expiries.Pop()
		if ok && item != last { // it may have been enqueued twice
			last = item
			written = en.Update.Time
			st.expire(item, en.Update, out)
		}
	}
	return 0
}

// expire expires u, the update that item refers to. If out is nil, it reports no change.
func (st *state) expire(item collect.Item[source], u *model.Update, out *Output) {
	s := st.spaces[u.Space]
	if s.expirer == nil || u.Expires != item.Time || u.IsTombstone() {
		return
	}
	s.expiredThrough = item.Time
	s.expiring--
	s.expired++
	s.deadBytes += bytesOf(u)
	st.stats.Expired++
	st.enqueue(item.Replica.replica, u)
	st.time.recordExpiry(item.Time)
	s.expirer.Expire(u)
	if out != nil {
		out.Changed = append(out.Changed, model.Change{Old: u})
	}
}

// arrivesExpired reports whether u, an update of r with an expiry time, is already due, although the model of s would
// show it. Such an update must replace older values without ever being visible.
func (st *state) arrivesExpired(r *replica, s *space, u *model.Update) bool {
	if s.expirer == nil || r.id == st.self || s.isDead(u) {
		return false
	}
	at, ok := st.time.expiryTime(st.time.lastRead)
	return ok && u.Expires <= at
}

// prepareForExpired must be called just before the model of s applies u, which arrives expired. Models expire updates
// in order, so it first expires those that come before u; see [Engine.awaitsExpiry].
//
// A model.Map has readers that take no lock, so it must hide u before applying it. A copy without a version tells it
// to do so. For any other model, that copy is an ordinary hint.
func (st *state) prepareForExpired(s *space, u *model.Update, out *Output) {
	st.expireThrough(u.Expires, math.MaxInt, out)
	if s.preparer == nil {
		return
	}
	st.expiredNotice = *u
	st.expiredNotice.Version = 0
	s.preparer.Prepare(&st.expiredNotice)
	st.expiredNotice = model.Update{} // do not keep the value in memory
}

// markSplit records which spaces are in the middle of a split group. The argument cut is the result of
// expireThrough.
func (st *state) markSplit(cut clock.Timestamp) {
	st.split.at = 0
	for _, s := range st.spaceOrder {
		wasCut := cut != 0 && s.expiredThrough == cut
		begun := s.midExpiry || wasCut
		s.midExpiry = begun && st.expiries.Len() > 0 && st.expiries.First().Time <= s.expiredThrough
		if s.midExpiry {
			st.split.at = max(st.split.at, s.expiredThrough)
		}
	}
}

// finishExpiry expires the rest of a split group at once, if s is in the middle of it. It must be called
// before the model of s is changed. The space counts as expiring until the next call to expireDue.
func (st *state) finishExpiry(s *space, out *Output) {
	if s.midExpiry {
		st.expireThrough(s.expiredThrough, math.MaxInt, out)
	}
}

// awaitsExpiry reports whether a message has to wait for more calls of expireDue. That is so if it may change a model
// that is in the middle of a split group, or has an expired update that would make all earlier ones expire at once.
func (e *Engine) awaitsExpiry(now time.Time, m *Message) bool {
	if !e.cfg.SplitExpiry {
		return false
	}
	at, ok := e.time.expiryTime(now)
	isBehind := ok && e.state.expiries.Len() > 0 && e.state.expiries.First().Time <= at
	if !isBehind && !e.AnyExpiring() {
		return false
	}
	mustWait := func(u *model.Update) bool {
		comesLater := isBehind && u.Expires >= e.state.expiries.First().Time && u.Expires <= at
		return comesLater || e.Expiring(u.Space)
	}
	if m.Kind == Repair {
		return e.AnyExpiring() || slices.ContainsFunc(m.Repair.Updates, mustWait)
	}
	return slices.ContainsFunc(m.Batches, func(b Batch) bool { return slices.ContainsFunc(b.Updates, mustWait) })
}

// nextExpiry returns when expireDue next has work to do, if that time is known.
func (e *Engine) nextExpiry() (time.Time, bool) {
	switch {
	case e.AnyExpiring():
		return e.rounds.Last(), true // immediately
	case e.state.expiries.Len() == 0:
		return time.Time{}, false
	case e.time.usesClusterTime():
		return e.time.timerTime(e.state.expiries.First().Time), !e.time.cluster.Doubts(e.time.lastRead, e.cfg.Timeout)
	case e.state.expiries.First().Time <= e.time.hlc.Last():
		return e.rounds.Last(), true // immediately
	}
	return e.time.timerTime(e.state.expiries.First().Time), true
}

// ExpiryCheck implements [engineapi.Engine].
func (api internalAPI) ExpiryCheck(now time.Time, space string) func(*model.Update) (hasExpired, isEarly bool) {
	e := api.engine
	var hidden clock.Timestamp
	if s := e.state.spaces[space]; s != nil {
		hidden = s.expiredThrough // ahead of due, if the node's time has been ahead
	}
	due, isCertain := e.time.expiryTime(now)
	if isCertain {
		hidden = max(hidden, due)
	}

	return func(u *model.Update) (hasExpired, isEarly bool) {
		hasExpired = u.Expires != 0 && u.Expires <= hidden
		return hasExpired, hasExpired && u.Expires > due.Add(clock.Tolerance)
	}
}

// hasExpired reports whether the model of s treats u as expired.
func (s *space) hasExpired(u *model.Update) bool {
	return u.Expires != 0 && u.Expires <= s.expiredThrough
}

// isDead reports whether u is a tombstone or has expired, and so only hides older updates. In a
// space without a model, no update is known to be dead (R14).
func (s *space) isDead(u *model.Update) bool {
	return s.model != nil && (u.IsTombstone() || s.hasExpired(u))
}

// deadSince returns the time that must be stable before a dead update can be collected (R8).
func deadSince(u *model.Update) clock.Timestamp {
	if u.IsTombstone() {
		return u.Time
	}
	return max(u.Time, u.Expires)
}

// countExpiring counts the updates that will expire, in attached spaces.
func (st *state) countExpiring() int {
	n := 0
	for _, s := range st.spaceOrder {
		if s.expirer != nil {
			n += s.expiring
		}
	}
	return n
}

// emitChange adds a change to the output, as users see it: u, which may be nil, replaces the
// updates in gone. Expired updates are left out, because they are already invisible.
func (s *space) emitChange(u *model.Update, gone []*model.Update, out *Output) {
	var c model.Change
	if u != nil && !s.hasExpired(u) {
		c.New = u
	}
	for _, old := range gone {
		if c.Old == nil && !s.hasExpired(old) {
			c.Old = old
		}
	}
	if c != (model.Change{}) {
		out.Changed = append(out.Changed, c)
	}
}
