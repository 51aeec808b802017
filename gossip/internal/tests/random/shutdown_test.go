//go:build long

package random

import (
	"context"
	"time"
)

// shutDown stops all nodes in a random order, and starts them again. A new machine replaces each
// one that was decommissioned.
func (c *cluster) shutDown() {
	const settledPercent = 25
	size := len(c.running)
	if c.dice.percent(settledPercent) {
		c.stopSettled()
	} else {
		c.stopBusy()
	}

	c.heal()
	for _, m := range filter(c.down, func(m *machine) bool { return m.dir != "" }) {
		c.restart(m)
	}
	for len(c.down) > 0 {
		c.restart(c.down[0])
	}
	for len(c.running) < size {
		c.start(c.newMachine("", 0))
	}
	c.driver.sleep(startupTime)
}

// stopSettled makes the nodes of a healthy, idle cluster leave. None may return an error.
func (c *cluster) stopSettled() {
	c.heal()
	c.driver.sleep(detectAfter)
	c.retireRemoved()
	isSettled := c.settle(notConverged, c.difference)
	c.driver.sleep(callTimeout) // until the nodes know that they agree

	c.stopEach(func() exit { return byLeave }, func(n *node, err error) {
		if err != nil && isSettled {
			c.report.fail(callFailed, "Leave on %v in a settled cluster: %v", n, err)
		}
	})
}

// stopBusy stops the nodes in any way, and writes just before each stop.
func (c *cluster) stopBusy() {
	const maxWrites = 2
	exits := oneOf(c.dice, []exit{byLeave}, []exit{byClose}, []exit{byLeave, byClose, byDecommission})
	c.stopEach(func() exit {
		for range c.dice.between(0, maxWrites) {
			c.driver.sleep(minWriteGap)
			c.write(c.anyNode(), oneOf(c.dice, c.spaces...))
		}
		return oneOf(c.dice, exits...)
	}, func(*node, error) {})
}

// stopEach stops all nodes, with random gaps. The stops overlap in half of the shutdowns. It calls
// prepare before each stop, and passes the result to check.
func (c *cluster) stopEach(prepare func() exit, check func(*node, error)) {
	const overlapPercent = 50
	maxGap := oneOf(c.dice, time.Millisecond, maxDelay, time.Second/4, 2*detectAfter, 6*shortRemoveAfter)
	overlaps := c.dice.percent(overlapPercent)
	c.report.tracef("shutdown with gaps below %v, overlaps=%v", maxGap, overlaps)

	for len(c.running) > 0 {
		how := prepare()
		c.spawnStop(c.anyNode(), how, check)
		if !overlaps {
			c.awaitStops()
		}
		c.driver.sleep(c.dice.upTo(maxGap))
	}
	c.awaitStops()
}

// spawnStop stops n in the background. Its machine will start again, unless it is decommissioned.
func (c *cluster) spawnStop(n *node, how exit, check func(*node, error)) {
	c.beginStop(n, how)
	c.running = filter(c.running, func(other *node) bool { return other != n })
	c.stopping = append(c.stopping, n)

	call := func(ctx context.Context) (err error) {
		how, err = c.callStop(ctx, n, how)
		return err
	}
	c.driver.spawn(stopTimeout, call, func(err error) {
		c.endStop(n, how, err, how != byDecommission)
		check(n, err)
	})
}

func (c *cluster) awaitStops() {
	for begin := time.Now(); len(c.stopping) > 0; c.driver.sleep(maxDelay) {
		if time.Since(begin) > 2*stopTimeout {
			c.t.Fatalf("%v do not stop", c.stopping)
		}
	}
}
