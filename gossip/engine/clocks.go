package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// clocks is what this node knows of time beside its hybrid clock. Timestamps, drift and expiry
// go by the cluster's time, timers by the node's own clock. An ACK says what its sender's clocks
// show, and the SYN's time bounds how long ago that was.
//
// A node that was alone may have written under a clock that was far ahead. When it hears the
// others, or its clock is set, it issues that anew: see comeBack. What was built on others'
// updates from as far ahead keeps its time. Others hold it for two Timeouts, then they take it,
// and their HLC runs ahead until time has caught up. That harms nobody: expiry does not go by
// it. What a living node of an earlier release writes is held until its time.
type clocks struct {
	cluster clock.Cluster
	looked  time.Time       // when it was told what this node's clock shows
	known   clock.Timestamp // the latest of all that this life did not write
	wrote   lastWrite       // in this life
	lapsed  clock.Timestamp // when the last update expired that has

	again *dating // of own updates that are issued anew in the next life; nil: they keep their times

	waits   time.Time   // since when others' updates wait for their time; zero: none do
	waiting replicaList // whose updates may
}

// lastWrite is what a node remembers of a write.
type lastWrite struct {
	time  clock.Timestamp // that it got
	at    time.Time       // when it was, by timers
	known clock.Timestamp // the latest of all others' then
}

// dating gives updates that are issued anew the times that they had, or should have had.
type dating struct {
	ahead time.Duration   // how far the clock was ahead that they were written under
	was   clock.Timestamp // of the update before
	last  clock.Timestamp // that it got
}

// date gives an update its time. It lives as long from then on as it was to live. Updates of one
// write stay together (R15).
func (d *dating) date(u *model.Update) {
	was := u.Time
	if was != d.was {
		d.was, d.last = was, max(earlier(was, d.ahead), d.last+1)
	}
	u.Time = d.last
	if u.Expires != 0 && was > u.Time {
		u.Expires = earlier(u.Expires, was.Time().Sub(u.Time.Time()))
	}
}

// corrects reports whether this node goes by the cluster's time. One that is like a node of
// an earlier release goes by its own clock.
func (e *history) corrects() bool { return e.reads() >= FormatClocks }

// Time returns cluster time: this node's clock, corrected by the clocks of the members that it
// hears from. Timestamps, drift checks, and expiry use cluster time. Timers do not.
func (e *history) Time(now time.Time) time.Time { return e.clocks.cluster.Time(e.wall(now)) }

// due returns when timers reach a time of the cluster.
func (e *history) due(t clock.Timestamp) time.Time {
	looked := e.clocks.looked
	return looked.Add(t.Reached().Sub(e.Time(looked).Round(0)))
}

// ClockAhead returns how far this node's clock is ahead of cluster time. The result is negative if
// the clock is behind. See [clock.Cluster.Off] for the meaning of sure.
func (e *peering) ClockAhead() (ahead time.Duration, sure bool) { return e.clocks.cluster.Off() }

// wall returns what this node's clock shows.
func (e *history) wall(now time.Time) time.Time {
	if e.cfg.Clock != nil {
		return e.cfg.Clock.Shows(now)
	}
	return now
}

// readClock takes notice of this node's clock. It is called before anything else is done.
func (e *history) readClock(now time.Time) {
	e.clocks.looked = now
	if e.corrects() {
		e.clocks.cluster.Look(now, e.wall(now), 2*e.cfg.MaxInterval)
	}
}

// right returns the latest time that a clock may show that is right, or nearly.
func (e *history) right(now time.Time) clock.Timestamp {
	return clock.TimestampOf(e.Time(now).Add(e.cfg.MaxDrift))
}

// limit returns up to which time updates are believed: what is as late as something that is
// known does no harm.
func (e *history) limit(now time.Time) clock.Timestamp {
	if e.corrects() {
		return max(e.right(now), e.hlc.Last().Add(clock.Tolerance))
	}
	return e.right(now)
}

// observe makes this node's later writes later than what others have shown.
func (e *history) observe(t clock.Timestamp) {
	e.hlc.Observe(t)
	e.clocks.known = max(e.clocks.known, t)
}

// tellTime makes a message say what the clocks here show.
func (e *history) tellTime(now time.Time, m *Message) {
	m.HLC = max(e.hlc.Last(), clock.TimestampOf(e.Time(now)))
	if m.Format < FormatClocks {
		return
	}
	m.Clock = clock.TimestampOf(e.wall(now))
	if e.clocks.cluster.HasBegun() {
		m.Time = clock.TimestampOf(e.Time(now))
	}
}

// observeClock takes notice of the clock of a peer that answers a SYN: only then it is known
// how long ago it can have said what it says.
func (e *identity) observeClock(now time.Time, p *peer, m *Message) {
	if !e.corrects() || m.Kind != Ack || m.HLC == 0 || p.mine == nil || p.mine.id != m.Exchange || p.mine.theirs != nil {
		return
	}
	took := now.Sub(p.mine.active)
	if took < 0 || took > e.cfg.Timeout {
		return
	}
	half := took / 2
	ahead := func(t clock.Timestamp) time.Duration { return t.Time().Sub(e.wall(now).Add(-half).Round(0)) }
	r := clock.Reading{Ahead: ahead(m.Clock), Bound: half + time.Millisecond, Time: ahead(m.Time), Told: m.Time != 0}
	if m.Clock == 0 { // of an earlier release, which says only its HLC: that may run ahead
		if r.Ahead = ahead(m.HLC); r.Ahead > 0 && r.Ahead <= e.cfg.MaxDrift {
			r.Ahead = 0
		}
		r.Time, r.Told, r.Firm = r.Ahead, true, true
	}
	e.clocks.cluster.Hear(p.name, r, len(e.living))
}

// isGuess reports whether the HLC of a message may be no more than what a clock shows that
// nobody has compared with others. Such a message brings nothing that is as late. An HLC that is
// later than its sender's clock is that of an update.
func (e *identity) isGuess(m *Message) bool {
	return e.corrects() && len(m.Batches) == 0 && (m.Kind == Syn || m.Clock != 0 && m.Time == 0 && m.HLC <= m.Clock)
}

// keepTime issues own updates anew that are too far ahead. What others had two Timeouts to
// issue anew, and did not, is taken as it is: they cannot, as it was built on what is as far
// ahead, or are gone.
func (e *identity) keepTime(now time.Time, out *Output) {
	c := &e.clocks
	if !e.corrects() {
		return
	}
	if c.wrote.time > e.right(now) {
		e.comeBack(now, out)
	}
	if c.waits.IsZero() {
		return
	}
	limit := e.limit(now)
	c.waiting = slices.DeleteFunc(c.waiting, func(r *replica) bool {
		t := r.waitsFor()
		r.believed = t > limit && now.Sub(c.waits) > 2*e.cfg.Timeout && !e.isEarlier(now, r.id)
		return t == 0 // not all up to the limit: that is too high while this node's clock is wrong
	})
	if len(c.waiting) == 0 {
		c.waits = time.Time{}
	}
}

// isEarlier reports whether the writer of a replica lives and goes by its own clock, as
// earlier releases do.
func (e *identity) isEarlier(now time.Time, id clock.Replica) bool {
	p := e.peers[id.Node]
	return p != nil && p.epoch == id.Epoch && p.format < FormatClocks && (p.state == PeerAlive || now.Sub(p.heard) < e.cfg.RemoveAfter)
}

// comeBack ends this life before the first write whose time is far ahead, and issues what it
// wrote from there on anew in the next one, with the time that it should have had. So what others
// wrote and deleted since then wins. That life has not reported (R6): nobody has collected what
// it deletes before all members know that. What was built on others' updates from as far ahead
// stays as it is: it must be later than those.
func (e *identity) comeBack(now time.Time, out *Output) {
	c, right := &e.clocks, e.right(now)
	if c.known > right || c.wrote.time <= c.known.Add(clock.Tolerance) || e.departed || e.isOver(e.self) || !e.canBegin(now) {
		return
	}
	if len(e.order) >= e.cfg.MaxReplicas {
		return // without room for a new replica, the retracted writes could not be issued again
	}
	ends, knew := Retirement{Node: e.self.Node, Gone: e.self.Epoch, Retracted: true}, c.wrote.known
	for en := range e.lookup(e.self).log.After(0) {
		if en.Update.Time <= right {
			ends.Final, knew = en.Update.Version, max(knew, en.Update.Time)
		}
	}
	c.again = &dating{ahead: e.lead(now), last: knew}
	c.known, c.wrote = max(c.known, c.lapsed, knew), lastWrite{}
	e.hlc = clock.HLC{}
	e.hlc.Observe(c.known)
	e.takeRetirement(ends, out)
	e.beginAnew(now, out)
}

// lead returns how far the time of this node's last write is ahead of when it was made.
func (e *identity) lead(now time.Time) time.Duration {
	w := e.clocks.wrote
	made := e.Time(now).Add(-now.Sub(w.at))
	return max(w.time.Time().Sub(made.Round(0)), 0)
}

// earlier returns the timestamp that is d before t.
func earlier(t clock.Timestamp, d time.Duration) clock.Timestamp {
	return t - min(t, clock.Timestamp(d/time.Millisecond)<<16)
}

// expiryTime returns up to when updates have expired. That is not known while this node's
// clock may just have been set.
func (e *history) expiryTime(now time.Time) (clock.Timestamp, bool) {
	if !e.corrects() {
		return e.Now(now), true
	}
	return clock.TimestampOf(e.Time(now)), !e.clocks.cluster.Doubts(now, e.cfg.Timeout)
}

// dateExpiry lets an update of now expire after its TTL though its time runs ahead of the
// clocks, because somebody's did. Earlier releases go by its time.
func (e *identity) dateExpiry(at time.Time, u *model.Update) {
	lead := u.Time.Time().Sub(max(clock.TimestampOf(at), e.clocks.lapsed).Time())
	if !e.corrects() || lead <= clock.Tolerance || e.count.earlier > 0 {
		return
	}
	u.Expires = earlier(u.Expires, lead)
}
