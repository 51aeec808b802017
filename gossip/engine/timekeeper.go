package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// timekeeper is what this node knows of time beside its hybrid clock. Timestamps, drift and expiry
// go by the cluster's time, timers by the node's own clock. An ACK says what its sender's clocks
// show, and the SYN's time bounds how long ago that was.
//
// A node that was alone may have written under a clock that was far ahead. When it hears the
// others, or its clock is set, it issues that anew: see comeBack. What was built on others'
// updates from as far ahead keeps its time. Others hold it for two Timeouts, then they take it,
// and their HLC runs ahead until time has caught up. That harms nobody: expiry does not go by
// it. What a living node of an earlier release writes is held until its time.
type timekeeper struct {
	cfg *Config

	hlc        clock.HLC
	cluster    clock.Cluster
	lastRead   time.Time       // when it was told what this node's clock shows
	latestSeen clock.Timestamp // the latest of all that this life did not write
	lastWrite  writeTime       // in this life
	lastExpiry clock.Timestamp // when the last update expired that has
}

// writeTime is what a node remembers of a write.
type writeTime struct {
	time       clock.Timestamp // that it got
	at         time.Time       // when it was, by timers
	latestSeen clock.Timestamp // the latest of all others' then
}

// restamper gives updates that are issued anew the times that they had, or should have had.
type restamper struct {
	skew     time.Duration   // how far the clock was ahead that they were written under
	previous clock.Timestamp // of the update before
	last     clock.Timestamp // that it got
}

// restamp gives an update its time. It lives as long from then on as it was to live. Updates of one
// write stay together (R15).
func (d *restamper) restamp(u *model.Update) {
	was := u.Time
	if was != d.previous {
		d.previous, d.last = was, max(subtract(was, d.skew), d.last+1)
	}
	u.Time = d.last
	if u.Expires != 0 && was > u.Time {
		u.Expires = subtract(u.Expires, was.Time().Sub(u.Time.Time()))
	}
}

// usesClusterTime reports whether this node goes by the cluster's time. One that is like a node of
// an earlier release goes by its own clock.
func (tk *timekeeper) usesClusterTime() bool { return tk.cfg.newestFormat() >= FormatClocks }

// Time returns cluster time: this node's clock, corrected by the clocks of the members that it
// hears from. Timestamps, drift checks, and expiry use cluster time. Timers do not.
func (e *Engine) Time(now time.Time) time.Time { return e.time.clusterTime(now) }

func (tk *timekeeper) clusterTime(now time.Time) time.Time { return tk.cluster.Time(tk.wall(now)) }

// timerTime returns when timers reach a time of the cluster.
func (tk *timekeeper) timerTime(t clock.Timestamp) time.Time {
	looked := tk.lastRead
	return looked.Add(t.Reached().Sub(tk.clusterTime(looked).Round(0)))
}

// ClockAhead returns how far this node's clock is ahead of cluster time. The result is negative if
// the clock is behind. See [clock.Cluster.Off] for the meaning of sure.
func (e *Engine) ClockAhead() (ahead time.Duration, sure bool) { return e.time.cluster.Off() }

// wall returns what this node's clock shows.
func (tk *timekeeper) wall(now time.Time) time.Time {
	if tk.cfg.Clock != nil {
		return tk.cfg.Clock.Shows(now)
	}
	return now
}

// read takes notice of this node's clock. It is called before anything else is done.
func (tk *timekeeper) read(now time.Time) {
	tk.lastRead = now
	if tk.usesClusterTime() {
		tk.cluster.Look(now, tk.wall(now), 2*tk.cfg.MaxInterval)
	}
}

// maxPlausible returns the latest time that a clock may show that is right, or nearly.
func (tk *timekeeper) maxPlausible(now time.Time) clock.Timestamp {
	return clock.TimestampOf(tk.clusterTime(now).Add(tk.cfg.MaxDrift))
}

// maxAccepted returns up to which time updates are believed: what is as late as something that is
// known does no harm.
func (tk *timekeeper) maxAccepted(now time.Time) clock.Timestamp {
	if tk.usesClusterTime() {
		return max(tk.maxPlausible(now), tk.hlc.Last().Add(clock.Tolerance))
	}
	return tk.maxPlausible(now)
}

// observe makes this node's later writes later than what others have shown.
func (tk *timekeeper) observe(t clock.Timestamp) {
	tk.hlc.Observe(t)
	tk.latestSeen = max(tk.latestSeen, t)
}

// stamp makes a message say what the clocks here show.
func (tk *timekeeper) stamp(now time.Time, m *Message) {
	m.HLC = max(tk.hlc.Last(), clock.TimestampOf(tk.clusterTime(now)))
	if m.Format < FormatClocks {
		return
	}
	m.Clock = clock.TimestampOf(tk.wall(now))
	if tk.cluster.HasBegun() {
		m.Time = clock.TimestampOf(tk.clusterTime(now))
	}
}

// observeClock takes notice of the clock of a peer that answers a SYN: only then it is known
// how long ago it can have said what it says.
func (e *Engine) observeClock(now time.Time, p *peer, m *Message) {
	if !e.time.usesClusterTime() || m.Kind != Ack || m.HLC == 0 || p.outgoing == nil || p.outgoing.id != m.Exchange || p.outgoing.theirs != nil {
		return
	}
	took := now.Sub(p.outgoing.lastActive)
	if took < 0 || took > e.cfg.Timeout {
		return
	}
	half := took / 2
	ahead := func(t clock.Timestamp) time.Duration { return t.Time().Sub(e.time.wall(now).Add(-half).Round(0)) }
	r := clock.Reading{Ahead: ahead(m.Clock), Bound: half + time.Millisecond, Time: ahead(m.Time), Told: m.Time != 0}
	if m.Clock == 0 { // of an earlier release, which says only its HLC: that may run ahead
		if r.Ahead = ahead(m.HLC); r.Ahead > 0 && r.Ahead <= e.cfg.MaxDrift {
			r.Ahead = 0
		}
		r.Time, r.Told, r.Firm = r.Ahead, true, true
	}
	e.time.cluster.Hear(p.name, r, len(e.peers.alive))
}

// isUnverified reports whether the HLC of a message may be no more than what a clock shows that
// nobody has compared with others. Such a message brings nothing that is as late. An HLC that is
// later than its sender's clock is that of an update.
func (tk *timekeeper) isUnverified(m *Message) bool {
	return tk.usesClusterTime() && len(m.Batches) == 0 && (m.Kind == Syn || m.Clock != 0 && m.Time == 0 && m.HLC <= m.Clock)
}

// checkTimestamps issues own updates anew that are too far ahead. What others had two Timeouts to
// issue anew, and did not, is taken as it is: they cannot, as it was built on what is as far
// ahead, or are gone.
func (e *Engine) checkTimestamps(now time.Time, out *Output) {
	c := &e.time
	if !e.time.usesClusterTime() {
		return
	}
	if c.lastWrite.time > e.time.maxPlausible(now) {
		e.retractFutureWrites(now, out)
	}
	if e.state.futureSince.IsZero() {
		return
	}
	limit := e.time.maxAccepted(now)
	e.state.future = slices.DeleteFunc(e.state.future, func(r *replica) bool {
		t := r.futureTime()
		r.acceptFuture = t > limit && now.Sub(e.state.futureSince) > 2*e.cfg.Timeout && !e.isLegacyWriter(now, r.id)
		return t == 0 // not all up to the limit: that is too high while this node's clock is wrong
	})
	if len(e.state.future) == 0 {
		e.state.futureSince = time.Time{}
	}
}

// isLegacyWriter reports whether the writer of a replica lives and goes by its own clock, as
// earlier releases do.
func (e *Engine) isLegacyWriter(now time.Time, id clock.Replica) bool {
	p := e.peers.byName[id.Node]
	return p != nil && p.epoch == id.Epoch && p.format < FormatClocks && (p.state == PeerAlive || now.Sub(p.lastHeard) < e.cfg.RemoveAfter)
}

// retractFutureWrites ends this life before the first write whose time is far ahead, and issues what it
// wrote from there on anew in the next one, with the time that it should have had. So what others
// wrote and deleted since then wins. That life has not reported (R6): nobody has collected what
// it deletes before all members know that. What was built on others' updates from as far ahead
// stays as it is: it must be later than those.
func (e *Engine) retractFutureWrites(now time.Time, out *Output) {
	c, right := &e.time, e.time.maxPlausible(now)
	if c.latestSeen > right || c.lastWrite.time <= c.latestSeen.Add(clock.Tolerance) || e.incarnation.phase != running || e.state.isRetired(e.state.self) || !e.incarnation.canRenew(now) {
		return
	}
	if len(e.state.order) >= e.cfg.MaxReplicas {
		return // without room for a new replica, the retracted writes could not be issued again
	}
	ends, known := Retirement{Node: e.state.self.Node, Gone: e.state.self.Epoch, Retracted: true}, c.lastWrite.latestSeen
	for en := range e.state.lookup(e.state.self).log.After(0) {
		if en.Update.Time <= right {
			ends.Final, known = en.Update.Version, max(known, en.Update.Time)
		}
	}
	e.incarnation.restamper = &restamper{skew: e.time.lastWriteSkew(now), last: known}
	c.latestSeen, c.lastWrite = max(c.latestSeen, c.lastExpiry, known), writeTime{}
	e.time.hlc = clock.HLC{}
	e.time.hlc.Observe(c.latestSeen)
	e.mergeRetirement(ends, out)
	e.renewIfRetired(now, out)
}

// lastWriteSkew returns how far the time of this node's last write is ahead of when it was made.
func (tk *timekeeper) lastWriteSkew(now time.Time) time.Duration {
	w := tk.lastWrite
	made := tk.clusterTime(now).Add(-now.Sub(w.at))
	return max(w.time.Time().Sub(made.Round(0)), 0)
}

// subtract returns the timestamp that is d before t.
func subtract(t clock.Timestamp, d time.Duration) clock.Timestamp {
	return t - min(t, clock.Timestamp(d/time.Millisecond)<<16)
}

// expiryTime returns up to when updates have expired. That is not known while this node's
// clock may just have been set.
func (tk *timekeeper) expiryTime(now time.Time) (clock.Timestamp, bool) {
	if !tk.usesClusterTime() {
		return tk.now(now), true
	}
	return clock.TimestampOf(tk.clusterTime(now)), !tk.cluster.Doubts(now, tk.cfg.Timeout)
}

// correctExpiry lets an update of now expire after its TTL though its time runs ahead of the
// clocks, because somebody's did. Earlier releases go by its time.
func (e *Engine) correctExpiry(at time.Time, u *model.Update) {
	lead := u.Time.Time().Sub(max(clock.TimestampOf(at), e.time.lastExpiry).Time())
	if !e.time.usesClusterTime() || lead <= clock.Tolerance || e.peers.counts.ownClock > 0 {
		return
	}
	u.Expires = subtract(u.Expires, lead)
}
