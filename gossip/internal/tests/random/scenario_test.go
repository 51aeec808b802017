//go:build long

package random

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const (
	maxInitialNodes = 5
	startupTime     = 2 * time.Second
	checkInterval   = time.Second
	// minWriteGap gives each write a later timestamp than the one before, on any node.
	minWriteGap = 2 * time.Millisecond
	// recoveryTime is how long a cluster may take to settle once it no longer waits for failed members.
	recoveryTime = 2 * time.Minute
)

// play plays one run: it alternates writes and faults, then ends all faults and checks the outcome.
func (c *cluster) play() {
	if c.profile.merge {
		c.growAndMerge()
	} else {
		for range c.dice.between(minNodes, maxInitialNodes) {
			c.start(c.newMachine("", 0))
		}
		c.driver.sleep(startupTime)
	}
	if c.profile.slow {
		c.slowDown()
	}
	for range c.profile.rounds {
		c.writeFor(c.dice.upTo(oneOf(c.dice, time.Second/2, 3*time.Second, 8*time.Second, 25*time.Second)))
		c.injectFault()
	}

	c.heal()
	for len(c.down) > 0 {
		c.restart(c.down[0])
	}
	for _, n := range c.running {
		c.attachSpaces(n)
	}
	if !c.settle(notConverged, c.difference) {
		return
	}
	c.checkCallsAtRest()
	c.settleCollection()
	c.checkAllOutcomes()

	c.revealHiddenState()
	if c.settle(notConverged, c.difference) {
		c.checkAllOutcomes()
		c.checkMembers()
	}
}

// writeFor makes random writes on random nodes for the given time, and checks the nodes meanwhile.
func (c *cluster) writeFor(duration time.Duration) { c.writeSpacesFor(c.spaces, duration) }

func (c *cluster) writeSpacesFor(spaces []*space, duration time.Duration) {
	const racePercent, followPercent = 20, 8
	checked := time.Now()
	for end := time.Now().Add(duration); time.Now().Before(end); {
		c.driver.sleep(min(time.Until(end), c.pace) + minWriteGap)
		if time.Since(checked) >= checkInterval {
			c.checkNodes(!c.slowWatches)
			checked = time.Now()
		}
		n, s := c.anyNode(), oneOf(c.dice, spaces...)
		if c.write(n, s) != nil && c.dice.percent(followPercent) {
			c.followWrite(n)
		}
		if c.dice.percent(racePercent) { // before the first write has arrived
			c.driver.sleep(minWriteGap)
			c.write(c.anyNode(), s)
		}
	}
	c.observe()
}

// checkNodes checks what must hold at any time. Watches can be checked only if they have caught up.
func (c *cluster) checkNodes(watches bool) {
	c.observe()
	for _, n := range c.running {
		if err := n.Err(); err != nil {
			c.report.fail(nodeStopped, "%v: %v", n, err)
		}
		for _, s := range c.spaces {
			if n.attached[s] == nil {
				continue
			}
			if checkProgress(n, s); watches {
				checkWatch(n, s)
			}
		}
	}
}

func (c *cluster) checkAllOutcomes() {
	c.driver.sleep(2 * slowWatchPause)
	c.checkNodes(true)
	for _, n := range c.running {
		for _, s := range c.spaces {
			if n.attached[s] != nil {
				checkOutcome(n, s)
			}
		}
	}
}

// revealHiddenState exposes data that nodes store without showing it. It starts a new node, and
// attaches every space everywhere. If there are relays, the other nodes may leave first, so that the
// new node gets all its data from the relays.
func (c *cluster) revealHiddenState() {
	const onlyRelaysPercent = 50
	isRelay := func(n *node) bool { return len(n.machine.relays) > 0 }
	if slices.ContainsFunc(c.running, isRelay) && c.dice.percent(onlyRelaysPercent) {
		for _, n := range filter(c.running, func(n *node) bool { return !isRelay(n) }) {
			c.stop(n, byLeave, false)
		}
	}
	c.abandoned = nil
	m := c.newMachine("", 0)
	m.relays = nil
	c.start(m)
	if !c.settle(notConverged, c.difference) {
		return
	}
	c.checkAllOutcomes()
	for _, n := range c.running {
		n.machine.relays = nil
		c.attachSpaces(n)
	}
}

func (c *cluster) convergenceTimeout() time.Duration {
	if c.profile.slow {
		return slowTimeout
	}
	return c.config.RemoveAfter + recoveryTime
}

// await waits until obstacle returns "", and reports whether that happened in time.
func (c *cluster) await(timeout time.Duration, obstacle func() string) bool {
	const backoff = 10 // it polls at a tenth of the time that it has waited
	for begin := time.Now(); ; c.driver.sleep(max(checkInterval, time.Since(begin)/backoff)) {
		if c.observe(); obstacle() == "" {
			return true
		}
		if time.Since(begin) > timeout {
			return false
		}
	}
}

// settle waits until obstacle returns "", and otherwise reports a finding of the given kind. If nodes
// that are gone for good leave no majority, it applies the documented remedy and retires them.
func (c *cluster) settle(k kind, obstacle func() string) bool {
	if c.await(c.convergenceTimeout(), obstacle) {
		return true
	}
	if why := obstacle(); strings.Contains(why, "no majority") && c.retireRemoved() {
		c.report.failUnless(noMajority, k, "%s", why)
		if c.await(c.convergenceTimeout(), obstacle) {
			return true
		}
	}
	c.report.fail(k, "%s", obstacle())
	return false
}

// retireRemoved retires the machines that no longer run, and reports whether there were any.
func (c *cluster) retireRemoved() (found bool) {
	running := machinesOf(c.running)
	for _, m := range c.machines {
		if !slices.Contains(running, m) {
			for _, n := range c.running {
				found = c.retire(n, m) || found
			}
		}
	}
	return found
}

// notReady describes a node that is not clean and synced, or returns "".
func (c *cluster) notReady() string {
	for _, n := range c.running {
		if s := n.Status(); !s.Clean || !s.Synced {
			return fmt.Sprintf("%v has clean=%v synced=%v, and waits for %q", n, s.Clean, s.Synced, s.Waiting)
		}
	}
	return ""
}

// difference describes why the nodes are not clean and equal, or returns "".
func (c *cluster) difference() string {
	if why := c.notReady(); why != "" {
		return why
	}
	for i, a := range c.running {
		for _, b := range c.running[:i] {
			if s := a.differsIn(b); s != nil {
				return fmt.Sprintf("in %s, %v has %v and %v has %v", s.name, a, idsOf(a.items(s)), b, idsOf(b.items(s)))
			}
		}
	}
	return ""
}

// settleCollection waits until the nodes have collected their tombstones. A reserve may keep some
// until the machines that no longer run are retired.
func (c *cluster) settleCollection() {
	if !c.settle(notCollected, func() string { return c.uncollected(true) }) || c.uncollected(false) == "" {
		return
	}
	c.retireRemoved()
	c.settle(notCollected, func() string { return c.uncollected(false) })
}

// uncollected describes a node that has dead updates in its attached spaces, or returns "".
func (c *cluster) uncollected(ignoresReserve bool) string {
	for _, n := range c.running {
		status := n.Status()
		count := 0
		for _, s := range status.Spaces {
			if n.Model(s.Space) != nil {
				count += s.Tombstones + s.Expired
			}
		}
		if ignoresReserve && len(status.Reserve.Nodes) > 0 {
			count -= status.Reserve.Tombstones
		}
		if count > 0 {
			return fmt.Sprintf("%v has %d, waits for %q, and has the reserve %+v", n, count, status.Waiting, status.Reserve)
		}
	}
	return ""
}

// checkMembers checks that all nodes list the running nodes as owners, in the same order and with
// the metadata and tags that they were started with.
func (c *cluster) checkMembers() {
	const key = "any key"
	same := func(a, b gossip.Member) bool {
		start := slices.IndexFunc(c.nodes, func(n *node) bool { return n.machine.name == a.Name && n.machine.latest == n })
		hasTags := !c.metadata || a.Tags["start"] == strconv.Itoa(start)
		return a.Name == b.Name && hasTags && string(a.Metadata) == c.nodes[start].metadata
	}
	want := c.running[0].OwnersAcrossZones(key, len(c.machines))
	for _, n := range c.running {
		if got := n.OwnersAcrossZones(key, len(c.machines)); len(got) != len(c.running) || !slices.EqualFunc(got, want, same) {
			c.report.fail(membersDiffer, "%v has %v, want the %d running nodes in the order of %v", n, got, len(c.running), want)
		}
	}
}
