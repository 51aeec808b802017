package clock

import (
	"slices"
	"sort"
	"time"
)

// Tolerance is by how much clocks may differ and count as equal.
const Tolerance = time.Second

// Cluster tells a node its cluster's time: the median of the clocks of the members that it
// hears, its own among them. So one wrong clock changes nothing for anybody, nor does one
// that is set while the node runs.
//
// Where as many clocks say one thing as another, the cluster keeps the time that it has. A
// node that has none yet takes over that of the first member that it hears. Of two times that
// began apart the later one counts, so that nothing that was written lies in the future.
//
// The zero value is a node that is alone: it goes by its own clock.
type Cluster struct {
	clocks map[string]seen
	offs   []time.Duration // how far each of them is off, ascending
	shift  time.Duration   // the cluster's time less the own clock's
	begun  bool            // the node has a time that others may take over
	off    time.Duration
	unsure bool

	last  time.Time     // when the own clock was looked at, by timers
	wall  int64         // what it showed, in microseconds since 1970
	slip  time.Duration // how far it went ahead of timers since, in steps too small to act on
	leapt time.Duration // how far it went ahead at once; 0: it did not, or it is known why
	since time.Time     // when it did
}

// seen is what is kept of a Reading.
type seen struct{ ahead, bound time.Duration }

// off returns how far a clock is ahead of the own one for certain.
func (s seen) off() time.Duration {
	if s.ahead.Abs() <= s.bound {
		return 0
	}
	return s.ahead
}

// count adds a clock to offs. Most are equal: it goes behind those, so that they need not move.
func (c *Cluster) count(s seen) { c.offs = slices.Insert(c.offs, c.above(s.off()), s.off()) }

// uncount takes a clock out of offs.
func (c *Cluster) uncount(s seen) {
	i := c.above(s.off())
	c.offs = slices.Delete(c.offs, i-1, i)
}

// above returns the first place in offs of a clock that is further ahead than d.
func (c *Cluster) above(d time.Duration) int {
	if n := len(c.offs); n == 0 || c.offs[n-1] <= d {
		return n
	}
	return sort.Search(len(c.offs), func(i int) bool { return c.offs[i] > d })
}

// nth returns how far the nth of all clocks is ahead, from 0 on. The own one is among them: it is 0 ahead.
func (c *Cluster) nth(n int) time.Duration {
	switch {
	case n < len(c.offs) && c.offs[n] < 0:
		return c.offs[n]
	case n > 0 && c.offs[n-1] > 0:
		return c.offs[n-1]
	}
	return 0
}

// Reading is what a member's clock said, as seen from another member.
type Reading struct {
	Ahead time.Duration // of the own clock; negative: it is behind
	Bound time.Duration // of what is wrong with that: half of the time that the answer took

	// Time is how far the time that the member goes by is ahead of the own clock, if Told.
	Time time.Duration
	Told bool
	// Firm says that the member always goes by its own clock.
	Firm bool
}

// Time returns the cluster's time at a moment of the own clock.
func (c *Cluster) Time(now time.Time) time.Time {
	if c.shift == 0 { // nearly always
		return now
	}
	return now.Add(c.shift)
}

// Off returns how far the own clock is ahead of the cluster's time; negative: it is behind,
// 0: by no more than Tolerance. It is not sure where as many clocks say one thing as another:
// then it is how far the own clock is ahead of the others' side.
func (c *Cluster) Off() (ahead time.Duration, sure bool) { return c.off, !c.unsure }

// Begin says that something has been written under this node's time: it does not just take
// over another one any more.
func (c *Cluster) Begin() { c.begun = true }

// HasBegun reports whether the node has a time that others may take over.
func (c *Cluster) HasBegun() bool { return c.begun }

// Doubts reports whether the own clock went ahead less than patience ago, and no member has
// been heard since that tells whether time has passed, as in a laptop that slept, or the clock
// was set.
func (c *Cluster) Doubts(now time.Time, patience time.Duration) bool {
	return c.leapt > 0 && now.Sub(c.since) < patience
}

// Look takes notice of what the own clock shows now, the time that timers go by: a time with a
// monotonic reading is both. Call it whenever there is something to do; usual is the longest
// time that may pass between two calls while the node runs.
func (c *Cluster) Look(now, wall time.Time, usual time.Duration) {
	shows := wall.UnixMicro() // Sub would go by what timers go by
	passed, went := max(now.Sub(c.last), 0), time.Duration(shows-c.wall)*time.Microsecond
	begins := c.last.IsZero()
	c.last, c.wall = now, shows
	if begins {
		return
	}
	step := went - passed // 0 if timers go by this clock, unless it goes back
	switch {
	case len(c.clocks) > 0 && (step > Tolerance || went > usual):
		if c.leapt == 0 {
			c.since = now
		}
		c.leapt += went
	case step <= Tolerance:
		if c.slip = min(c.slip+step, jitter); c.slip < -jitter {
			c.step(c.slip)
			c.slip = 0
		}
	}
}

// jitter is by how much a clock may seem to go back though nobody has set it: what timers go by
// is read a moment after it. A clock that is really set by less is taken as right.
const jitter = Tolerance / 10

// step goes on with the same time though the own clock was set by d. A node alone follows.
func (c *Cluster) step(d time.Duration) {
	c.offs = c.offs[:0]
	for name, s := range c.clocks { // order: sorted below
		s.ahead -= d
		c.clocks[name] = s
		c.offs = append(c.offs, s.off())
	}
	slices.Sort(c.offs)
	c.shift -= d
	c.settle(Reading{})
}

// Hear takes notice of a member's clock. There are so many members beside this one, heard or not.
func (c *Cluster) Hear(member string, r Reading, others int) {
	old, known := c.clocks[member]
	if known && c.leapt > 0 {
		if back := old.ahead - r.Ahead; back > c.leapt/2 { // the own clock was set: that shows in all others
			c.step(back)
			old = c.clocks[member]
		}
		c.leapt = 0
	}
	now := seen{r.Ahead, r.Bound}
	if known && old.bound <= now.bound && (now.ahead-old.ahead).Abs() <= now.bound+old.bound {
		now = old // it was known better
	}
	if now == old && known && c.begun && (!r.Told || (r.Time-c.shift).Abs() <= Tolerance) {
		return
	}
	if c.clocks == nil {
		c.clocks = map[string]seen{}
	}
	if known {
		c.uncount(old)
	}
	c.count(now)
	c.clocks[member] = now
	r.Told = r.Told && (!c.begun || len(c.clocks) >= others) // more of them may tell who is right
	c.settle(r)
}

// Forget takes notice that a member is gone.
func (c *Cluster) Forget(member string) {
	if s, ok := c.clocks[member]; ok {
		c.uncount(s)
		delete(c.clocks, member)
		c.settle(Reading{})
	}
}

// settle finds the cluster's time anew, after a member has told its own.
func (c *Cluster) settle(told Reading) {
	low, high := c.nth(len(c.offs)/2), c.nth((len(c.offs)+1)/2)
	want := c.shift
	switch {
	case !told.Told:
	case !c.begun || told.Firm:
		want = told.Time
		c.begun = true
	default:
		want = max(want, told.Time)
	}
	want = min(max(want, low), high)
	if len(c.offs) > 1 && low == high {
		c.begun = true
	}
	switch {
	case want.Abs() <= Tolerance:
		c.shift = 0
	case (want - c.shift).Abs() > Tolerance:
		c.shift = want
	}
	c.off, c.unsure = -c.shift, false
	if high-low > Tolerance && min(low.Abs(), high.Abs()) <= Tolerance {
		c.off, c.unsure = -(low + high), true // the own clock is on one of the sides
	}
}
