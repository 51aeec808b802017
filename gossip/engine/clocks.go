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
	cfg *Config

	hlc     clock.HLC
	cluster clock.Cluster
	looked  time.Time       // when it was told what this node's clock shows
	known   clock.Timestamp // the latest of all that this life did not write
	wrote   lastWrite       // in this life
	lapsed  clock.Timestamp // when the last update expired that has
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
func (tk *clocks) corrects() bool { return tk.cfg.newestFormat() >= FormatClocks }

// Time returns cluster time: this node's clock, corrected by the clocks of the members that it
// hears from. Timestamps, drift checks, and expiry use cluster time. Timers do not.
func (e *Engine) Time(now time.Time) time.Time { return e.clocks.clusterTime(now) }

func (tk *clocks) clusterTime(now time.Time) time.Time { return tk.cluster.Time(tk.wall(now)) }

// due returns when timers reach a time of the cluster.
func (tk *clocks) due(t clock.Timestamp) time.Time {
	looked := tk.looked
	return looked.Add(t.Reached().Sub(tk.clusterTime(looked).Round(0)))
}

// ClockAhead returns how far this node's clock is ahead of cluster time. The result is negative if
// the clock is behind. See [clock.Cluster.Off] for the meaning of sure.
func (e *Engine) ClockAhead() (ahead time.Duration, sure bool) { return e.clocks.cluster.Off() }

// wall returns what this node's clock shows.
func (tk *clocks) wall(now time.Time) time.Time {
	if tk.cfg.Clock != nil {
		return tk.cfg.Clock.Shows(now)
	}
	return now
}

// readClock takes notice of this node's clock. It is called before anything else is done.
func (tk *clocks) readClock(now time.Time) {
	tk.looked = now
	if tk.corrects() {
		tk.cluster.Look(now, tk.wall(now), 2*tk.cfg.MaxInterval)
	}
}

// right returns the latest time that a clock may show that is right, or nearly.
func (tk *clocks) right(now time.Time) clock.Timestamp {
	return clock.TimestampOf(tk.clusterTime(now).Add(tk.cfg.MaxDrift))
}

// limit returns up to which time updates are believed: what is as late as something that is
// known does no harm.
func (tk *clocks) limit(now time.Time) clock.Timestamp {
	if tk.corrects() {
		return max(tk.right(now), tk.hlc.Last().Add(clock.Tolerance))
	}
	return tk.right(now)
}

// observe makes this node's later writes later than what others have shown.
func (tk *clocks) observe(t clock.Timestamp) {
	tk.hlc.Observe(t)
	tk.known = max(tk.known, t)
}

// tellTime makes a message say what the clocks here show.
func (tk *clocks) tellTime(now time.Time, m *Message) {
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
	if !e.clocks.corrects() || m.Kind != Ack || m.HLC == 0 || p.mine == nil || p.mine.id != m.Exchange || p.mine.theirs != nil {
		return
	}
	took := now.Sub(p.mine.active)
	if took < 0 || took > e.cfg.Timeout {
		return
	}
	half := took / 2
	ahead := func(t clock.Timestamp) time.Duration { return t.Time().Sub(e.clocks.wall(now).Add(-half).Round(0)) }
	r := clock.Reading{Ahead: ahead(m.Clock), Bound: half + time.Millisecond, Time: ahead(m.Time), Told: m.Time != 0}
	if m.Clock == 0 { // of an earlier release, which says only its HLC: that may run ahead
		if r.Ahead = ahead(m.HLC); r.Ahead > 0 && r.Ahead <= e.cfg.MaxDrift {
			r.Ahead = 0
		}
		r.Time, r.Told, r.Firm = r.Ahead, true, true
	}
	e.clocks.cluster.Hear(p.name, r, len(e.crowd.living))
}

// isGuess reports whether the HLC of a message may be no more than what a clock shows that
// nobody has compared with others. Such a message brings nothing that is as late. An HLC that is
// later than its sender's clock is that of an update.
func (tk *clocks) isGuess(m *Message) bool {
	return tk.corrects() && len(m.Batches) == 0 && (m.Kind == Syn || m.Clock != 0 && m.Time == 0 && m.HLC <= m.Clock)
}

// keepTime issues own updates anew that are too far ahead. What others had two Timeouts to
// issue anew, and did not, is taken as it is: they cannot, as it was built on what is as far
// ahead, or are gone.
func (e *Engine) keepTime(now time.Time, out *Output) {
	c := &e.clocks
	if !e.clocks.corrects() {
		return
	}
	if c.wrote.time > e.clocks.right(now) {
		e.comeBack(now, out)
	}
	if e.state.waits.IsZero() {
		return
	}
	limit := e.clocks.limit(now)
	e.state.waiting = slices.DeleteFunc(e.state.waiting, func(r *replica) bool {
		t := r.waitsFor()
		r.believed = t > limit && now.Sub(e.state.waits) > 2*e.cfg.Timeout && !e.isEarlier(now, r.id)
		return t == 0 // not all up to the limit: that is too high while this node's clock is wrong
	})
	if len(e.state.waiting) == 0 {
		e.state.waits = time.Time{}
	}
}

// isEarlier reports whether the writer of a replica lives and goes by its own clock, as
// earlier releases do.
func (e *Engine) isEarlier(now time.Time, id clock.Replica) bool {
	p := e.crowd.peers[id.Node]
	return p != nil && p.epoch == id.Epoch && p.format < FormatClocks && (p.state == PeerAlive || now.Sub(p.heard) < e.cfg.RemoveAfter)
}

// comeBack ends this life before the first write whose time is far ahead, and issues what it
// wrote from there on anew in the next one, with the time that it should have had. So what others
// wrote and deleted since then wins. That life has not reported (R6): nobody has collected what
// it deletes before all members know that. What was built on others' updates from as far ahead
// stays as it is: it must be later than those.
func (e *Engine) comeBack(now time.Time, out *Output) {
	c, right := &e.clocks, e.clocks.right(now)
	if c.known > right || c.wrote.time <= c.known.Add(clock.Tolerance) || e.incarnation.phase != running || e.state.isOver(e.state.self) || !e.incarnation.canBegin(now) {
		return
	}
	if len(e.state.order) >= e.cfg.MaxReplicas {
		return // without room for a new replica, the retracted writes could not be issued again
	}
	ends, knew := Retirement{Node: e.state.self.Node, Gone: e.state.self.Epoch, Retracted: true}, c.wrote.known
	for en := range e.state.lookup(e.state.self).log.After(0) {
		if en.Update.Time <= right {
			ends.Final, knew = en.Update.Version, max(knew, en.Update.Time)
		}
	}
	e.incarnation.again = &dating{ahead: e.clocks.lead(now), last: knew}
	c.known, c.wrote = max(c.known, c.lapsed, knew), lastWrite{}
	e.clocks.hlc = clock.HLC{}
	e.clocks.hlc.Observe(c.known)
	e.takeRetirement(ends, out)
	e.beginAnew(now, out)
}

// lead returns how far the time of this node's last write is ahead of when it was made.
func (tk *clocks) lead(now time.Time) time.Duration {
	w := tk.wrote
	made := tk.clusterTime(now).Add(-now.Sub(w.at))
	return max(w.time.Time().Sub(made.Round(0)), 0)
}

// earlier returns the timestamp that is d before t.
func earlier(t clock.Timestamp, d time.Duration) clock.Timestamp {
	return t - min(t, clock.Timestamp(d/time.Millisecond)<<16)
}

// expiryTime returns up to when updates have expired. That is not known while this node's
// clock may just have been set.
func (tk *clocks) expiryTime(now time.Time) (clock.Timestamp, bool) {
	if !tk.corrects() {
		return tk.now(now), true
	}
	return clock.TimestampOf(tk.clusterTime(now)), !tk.cluster.Doubts(now, tk.cfg.Timeout)
}

// dateExpiry lets an update of now expire after its TTL though its time runs ahead of the
// clocks, because somebody's did. Earlier releases go by its time.
func (e *Engine) dateExpiry(at time.Time, u *model.Update) {
	lead := u.Time.Time().Sub(max(clock.TimestampOf(at), e.clocks.lapsed).Time())
	if !e.clocks.corrects() || lead <= clock.Tolerance || e.crowd.count.earlier > 0 {
		return
	}
	u.Expires = earlier(u.Expires, lead)
}
