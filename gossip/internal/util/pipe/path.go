package pipe

import "time"

// maxInFlight limits the bytes that a Path delays at a time, as a TCP window does.
const maxInFlight = 4 << 20

// A Path slows down one direction of a pipe. Given the number of bytes waiting to be sent, it accepts n of
// them, at least one. busy is the time to send those bytes, and delay is the further time until they arrive.
// A Path is called with the pipe locked.
type Path func(waiting int) (n int, busy, delay time.Duration)

// SetPath makes the bytes that c writes travel along p. Call it before the first write.
func (c *Conn) SetPath(p Path) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.peer.transit.path = p
}

// A transit tracks the bytes at the end of a Conn's buffer that have not arrived yet.
type transit struct {
	path     Path      // nil if bytes arrive at once
	waiting  int       // the bytes that path has not taken
	inFlight int       // the bytes in segments
	segments []segment // oldest first
	idleAt   time.Time // when path takes more
	timer    *time.Timer
}

// A segment is the bytes that a Path has taken in one call.
type segment struct {
	size    int
	arrival time.Time
}

// advance sends and delivers the bytes that are due. It returns when to call it again, or the zero time if
// all bytes have arrived.
func (t *transit) advance(now time.Time) (next time.Time) {
	for t.waiting > 0 && !now.Before(t.idleAt) {
		n, busy, delay := t.path(t.waiting)
		t.waiting -= n
		t.inFlight += n
		t.idleAt = now.Add(busy)
		t.segments = append(t.segments, segment{size: n, arrival: t.idleAt.Add(delay)})
	}
	for len(t.segments) > 0 && !now.Before(t.segments[0].arrival) {
		t.inFlight -= t.segments[0].size
		t.segments = t.segments[1:]
	}
	if len(t.segments) == 0 {
		return time.Time{}
	}
	next = t.segments[0].arrival
	if t.waiting > 0 && t.idleAt.Before(next) {
		return t.idleAt
	}
	return next
}

func (t *transit) stopTimer() {
	if t.timer != nil {
		t.timer.Stop()
	}
}

// readable returns the number of unread bytes that have arrived. c.mu is held.
func (c *Conn) readable() int { return c.unread.Len() - c.transit.waiting - c.transit.inFlight }

// room returns how many more bytes the other end may write. c.mu is held.
func (c *Conn) room() int {
	return max(0, bufferSize+min(c.transit.inFlight, maxInFlight)-c.unread.Len())
}

// accept takes bytes that the other end has written. c.mu is held.
func (c *Conn) accept(b []byte) {
	c.unread.Write(b)
	if c.transit.path != nil {
		c.transit.waiting += len(b)
		c.advanceTransit()
	}
}

// advanceTransit calls transit.advance now, and again whenever that is due. c.mu is held.
func (c *Conn) advanceTransit() {
	c.transit.stopTimer()
	next := c.transit.advance(time.Now())
	if next.IsZero() {
		return
	}
	c.transit.timer = time.AfterFunc(time.Until(next), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.advanceTransit()
		c.cond.Broadcast()
	})
}
