package core

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/watchdog"
)

// This file lets a watchdog notice that a lock is never released.
//
// Every tick needs both locks, so it is enough to time the ticks, and other calls pay nothing. But
// an idle group may not tick for half a minute. While the next tick is that far away, the holders
// of the locks are timed too. A write brings the next tick forward, so normally only the first
// write after a pause is timed. Readers are never timed: one that does not return is noticed
// through the first call that waits for it.

// maxUntimed is the longest time to the next tick for which holders are not timed. With the
// watchdog's 10 seconds, a stall is logged within 15. It is also the default MaxInterval.
const maxUntimed = 4 * time.Second

// SetWatchdog makes the core report its stalls to d, which may be nil. Call it before the core is
// used concurrently.
func (c *Core) SetWatchdog(d *watchdog.Watchdog) {
	c.ticks = d.NewWatch()
	c.orderHold.watch = d.NewWatch()
	c.Mu.hold.watch = d.NewWatch()
}

// timeHolders sets whether the holders of the locks are timed. Both locks are held.
func (c *Core) timeHolders(untilTick time.Duration) {
	isTimed := untilTick > maxUntimed
	c.Mu.hold.isEnabled = isTimed
	c.orderHold.isEnabled = isTimed
	c.orderHold.begin() // the caller has yet to handle its output
}

// A holdTimer times the exclusive holders of a lock. That lock guards it.
type holdTimer struct {
	watch     *watchdog.Watch
	isEnabled bool
	isRunning bool
}

func (h *holdTimer) begin() {
	if h.isEnabled && !h.isRunning {
		h.isRunning = true
		h.watch.Start()
	}
}

func (h *holdTimer) end() {
	if h.isRunning {
		h.isRunning = false
		h.watch.Stop()
	}
}
