package core

import (
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// An expiryClock tells readers which values have expired, even if the engine's timer is late or has
// stopped. It adds the time elapsed on the monotonic clock to the engine's last certain time, so a
// jump of the wall clock cannot make it early.
//
// Only a holder of Mu for writing changes it. Readers take no lock.
type expiryClock struct {
	started time.Time
	next    atomic.Uint64 // see engine.Engine.NextExpiry
	atStart atomic.Int64  // the reading at started, in Unix microseconds; 0 if it is unknown
}

// The wall clock and the monotonic clock are not read at the same instant, so their difference
// varies.
const (
	minClockStep = 100 * time.Microsecond // a smaller step is ignored
	maxJitter    = clock.Tolerance / 10   // a smaller step back waits until nothing is overdue
)

// overdue implements [Core.Overdue] at the given time after c.started.
func (c *expiryClock) overdue(elapsed time.Duration) clock.Timestamp {
	next := clock.Timestamp(c.next.Load())
	atStart := c.atStart.Load()
	if next == 0 || atStart == 0 {
		return 0
	}

	reading := clock.TimestampOf(time.UnixMicro(atStart + elapsed.Microseconds()))
	if reading < next {
		return 0
	}
	return reading
}

// call calls f, and keeps c up to date with the engine.
func (c *expiryClock) call(now time.Time, e *engine.Engine, f Func) (engine.Output, error) {
	// First check whether the wall clock was set back, or the values that f writes would expire
	// with the overdue ones.
	var expired []model.Change
	if c.next.Load() != 0 && c.overdue(now.Sub(c.started)) != 0 {
		c.followTime(now, e, &expired)
	}

	out, err := f(now, e)
	if expired != nil {
		out.Changed = append(expired, out.Changed...)
	}

	if e.NextExpiry() != 0 {
		c.followTime(now, e, &out.Changed)
	}
	c.followQueue(e)
	return out, err
}

// followTime sets c to the engine's time, if that is certain. Before c steps back, the engine
// expires the values that readers have hidden, which would otherwise reappear.
func (c *expiryClock) followTime(now time.Time, e *engine.Engine, changed *[]model.Change) {
	through, isCertain := e.ExpiryTime(now)
	atStart := through.Add(c.started.Sub(now)).UnixMicro()
	step := atStart - c.atStart.Load()
	if !isCertain || max(step, -step) < minClockStep.Microseconds() {
		return
	}

	if step < 0 {
		hidden := c.overdue(time.Since(c.started))
		if hidden != 0 && -step < maxJitter.Microseconds() {
			return
		}
		for more := hidden != 0; more; {
			var out engine.Output
			out, more = e.ExpireThrough(hidden)
			*changed = append(*changed, out.Changed...)
		}
	}
	c.atStart.Store(atStart)
}

// followQueue records what the engine has left to expire.
func (c *expiryClock) followQueue(e *engine.Engine) {
	next := uint64(e.NextExpiry())
	if next == c.next.Load() {
		return // a store would evict the line from the readers' caches
	}

	c.next.Store(next)
	if next == 0 {
		c.atStart.Store(0) // it is not kept up to date without TTLs
	}
}

// Overdue returns the time through which values have expired, if the engine has yet to expire some
// of them, and otherwise 0. It takes no lock.
func (c *Core) Overdue() clock.Timestamp { return c.expiry.overdue(time.Since(c.expiry.started)) }

// FinishExpiry completes the split expiry in progress, if any, in steps; see
// [engine.Engine.Expiring]. Another may have begun by the time it returns. No lock may be held.
func (c *Core) FinishExpiry() { c.ExpireThrough(0) }

// ExpireThrough is like [Core.FinishExpiry], but also expires the values that are due at through,
// which is a result of [Core.Overdue].
func (c *Core) ExpireThrough(through clock.Timestamp) {
	for c.expireInTurn(through) {
		Yield() // not after the last step, or the next split could begin before the caller reads
	}
}

// expireInTurn does one step of ExpireThrough, and reports whether more remain. Its callers take
// turns, so that other calls do not queue behind a step of each.
func (c *Core) expireInTurn(through clock.Timestamp) (more bool) {
	c.finishing.Lock()
	defer c.finishing.Unlock()

	c.LockOrder()
	defer c.UnlockOrder()
	return c.ExpireOrdered(through)
}

// ExpireOrdered does one step of [Core.ExpireThrough], and reports whether more remain. It also
// works if the core is closed, because the models can still be read then. The ordering lock is
// held.
func (c *Core) ExpireOrdered(through clock.Timestamp) (more bool) {
	step := func(_ time.Time, e *engine.Engine) (out engine.Output, _ error) {
		out, more = e.ExpireThrough(min(through, c.Overdue())) // the clock may have stepped back
		return out, nil
	}
	if c.DoOrdered(step) != nil {
		c.Mu.Lock()
		defer c.Mu.Unlock()
		_, _ = step(time.Time{}, c.engine) // it cannot fail, and a closed core has no use for output
		c.expiry.followQueue(c.engine)
	}
	return more
}
