//go:build long

package random

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

const minNodes, maxNodes = 3, 7

// A fault is something that happens to a cluster between two periods of writes. It does nothing if
// its conditions are not met.
type fault struct {
	weight  int
	enabled bool
	inject  func()
}

func (c *cluster) allFaults() []fault {
	p := c.profile
	return []fault{
		{6, p.cuts, c.partition},
		{2, p.cuts, c.heal},
		{1, p.cuts, c.cutOneWay},
		{6, p.restarts, c.stopForAWhile},
		{4, p.restarts, c.restartAny},
		{3, p.scale, c.scale},
		{4, p.retire, c.retireAbsent},
		{8, p.shutdowns, c.shutDown},
		{3, p.detach, c.toggleSpace},
		{2, p.abandon, c.abandonSpace},
		{2, p.slow, c.partition},
		{4, p.slow, c.heal},
		{2, p.slow, c.importBulk},
		{2, p.slow, c.outpace},
		{2, p.slow, c.thinBulk},
		{4, p.slow, c.missDeletes},
		{4, p.slow, c.syncEdge},
		{1, true, func() {}},
	}
}

func (c *cluster) injectFault() {
	var choices []fault
	for _, f := range c.allFaults() {
		if f.enabled {
			choices = append(choices, slices.Repeat([]fault{f}, f.weight)...)
		}
	}
	oneOf(c.dice, choices...).inject()
}

func (c *cluster) partition() {
	c.partitions++
	sides := oneOf(c.dice, 2, 2, 2, maxSides)
	names := make([][]string, sides)
	for _, m := range slices.Concat(machinesOf(c.running), c.down) {
		m.side = c.dice.IntN(sides)
		names[m.side] = append(names[m.side], m.name)
	}
	c.applyPartition()
	c.report.tracef("partition %v", names)
}

func (c *cluster) heal() {
	if !c.isConnected() {
		c.partitions++
	}
	for _, m := range c.machines {
		m.side = 0
	}
	c.applyPartition()
	for _, link := range c.oneWay {
		c.net.ResetLink(link[0], link[1])
	}
	c.oneWay = nil
	c.report.tracef("heal")
}

// cutOneWay drops the messages from one node to most of the others.
func (c *cluster) cutOneWay() {
	const cutPercent = 67
	from := c.anyNode()
	for _, to := range c.running {
		if to != from && c.dice.percent(cutPercent) {
			c.oneWay = append(c.oneWay, [2]string{from.machine.name, to.machine.name})
			c.net.SetLink(from.machine.name, to.machine.name, memnet.Faults{Loss: 1, Streams: true})
		}
	}
	c.report.tracef("one-way cuts %v", c.oneWay)
}

// chooseExit returns a way to stop n, or false if a careful operator would not stop it now. Unless
// the profile is lossy, no node crashes while it has the only copy of a write.
func (c *cluster) chooseExit(n *node, returns bool) (exit, bool) {
	c.observe()
	how, near := oneOf(c.dice, byLeave, byClose, byCrash), c.neighbors(n.machine)
	// Leave promises no handoff of presence values, and a one-way cut can keep them from every neighbor.
	hasPresence := slices.ContainsFunc(c.spaces, func(s *space) bool { return s.transient })
	if how == byLeave && hasPresence && len(c.oneWay) > 0 {
		how = byClose
	}
	switch {
	case len(c.running) == 1:
		return how, false
	case returns && n.machine.dir != "", c.profile.lossy:
		return how, true
	case c.profile.slow && how == byLeave && len(near) > 0:
		return how, true
	case len(near) == 0 || slices.ContainsFunc(near, func(other *node) bool { return !other.Status().Synced }):
		return how, false
	default:
		return how, how != byCrash || len(c.heldOnlyBy(n, machinesOf(near))) == 0
	}
}

// mayPublish reports whether n may set presence values. A process that starts during a long partition waits until every
// node lists it and is clean, and never has metadata. A node that meets such a process late may drop its values while
// catching up, but the oracle allows that only after the node's start or a known process's return.
func (c *cluster) mayPublish(n *node) bool {
	if !n.isUnknown {
		return true
	}
	hasNotMet := func(other *node) bool { return !other.listsAsLive(n.machine.name) || !other.Status().Clean }
	n.isUnknown = !c.isConnected() || slices.ContainsFunc(c.running, hasNotMet)
	return !n.isUnknown
}

func (c *cluster) stopForAWhile() {
	const restartNowPercent = 50
	n := c.anyNode()
	if how, ok := c.chooseExit(n, true); ok {
		if c.stop(n, how, true); c.dice.percent(restartNowPercent) {
			c.restart(n.machine)
		}
	}
}

func (c *cluster) restartAny() {
	if len(c.down) > 0 {
		c.restart(oneOf(c.dice, c.down...))
	}
}

// scale adds a node next to a running one, or removes a node for good.
func (c *cluster) scale() {
	const addPercent, decommissionPercent, retirePercent = 50, 50, 50
	n, size := c.anyNode(), len(c.running)+len(c.down)
	if size < minNodes || size < maxNodes && c.dice.percent(addPercent) {
		c.start(c.newMachine("", n.machine.side))
		return
	}
	how, ok := c.chooseExit(n, false)
	if !ok {
		return
	}
	isAnnounced := how == byLeave
	if isAnnounced && c.dice.percent(decommissionPercent) {
		how = byDecommission
	}
	c.stop(n, how, false)
	if near := c.neighbors(n.machine); !isAnnounced && len(near) > 0 && c.dice.percent(retirePercent) {
		c.driver.sleep(detectAfter + time.Second)
		c.retire(near[0], n.machine)
	}
}

// retireAbsent makes a node in the majority retire one that is down or cut off, and will return.
func (c *cluster) retireAbsent() {
	n, all := c.anyNode(), slices.Concat(c.down, machinesOf(c.running))
	if 2*(1+len(c.neighbors(n.machine))) <= len(all) {
		return
	}
	for _, m := range all {
		if c.retire(n, m) {
			return
		}
	}
}

// toggleSpace makes a node detach a space, or attach the one that it has detached.
func (c *cluster) toggleSpace() {
	if n := c.anyNode(); len(n.attached) < len(c.spaces) {
		c.attachSpaces(n)
	} else {
		c.detach(n, oneOf(c.dice, c.spaces...))
	}
}

// abandonSpace makes all nodes stop using one space that has been written, as a new release might.
func (c *cluster) abandonSpace() {
	if c.abandoned != nil || len(c.history.writes) == 0 {
		return
	}
	c.abandoned = oneOf(c.dice, c.history.writes...).space
	for _, n := range c.running {
		c.detach(n, c.abandoned)
	}
}
