//go:build long

package strict

import (
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// This file has the faults of the profile in which servers vanish for good.

// runVanishing lets two groups of servers diverge, reunites them, crashes any number of servers,
// and checks the survivors. In some runs, the others then return.
func (c *cluster) runVanishing() error {
	if err := c.work(3); err != nil {
		return err
	}
	diverge := pick(c.rng, c.growBehindPartition, c.growBehindPartition, c.replaceAfterOutage, c.outlastRemoval)
	if err := diverge(); err != nil {
		return err
	}
	if err := c.endFaults(); err != nil {
		return err
	}

	if err := c.vanishSome(); err != nil {
		return err
	}
	if err := c.checkSurvivors(); err != nil {
		return err
	}

	// The first server to return may know fewer deletes than the survivors, or more.
	if chance(c.rng, 3) {
		c.restart(pick(c.rng, without(c.Nodes(), c.staying())...))
		if err := c.checkSurvivors(); err != nil {
			return err
		}
	}
	if chance(c.rng, 2) {
		return nil
	}

	if err := c.finish(); err != nil {
		return err
	}
	return c.awaitRepayment()
}

// work takes the given number of steps.
func (c *cluster) work(count int) error {
	for range count {
		if err := c.step(); err != nil {
			return err
		}
	}
	return nil
}

// workApart makes changes for longer than RemoveAfter, and returns the nodes that have collected.
func (c *cluster) workApart() (collectors []*sim.Node, err error) {
	before := map[*sim.Node]uint64{}
	for _, n := range c.staying() {
		before[n] = n.Engine().Stats().Collected
	}

	if err := c.work(4 + c.rng.Intn(6)); err != nil {
		return nil, err
	}
	if err := c.advance(c.members.removeAfter + voteTime); err != nil {
		return nil, err
	}

	isIdle := func(n *sim.Node) bool { return n.Engine().Stats().Collected == before[n] }
	return slices.DeleteFunc(c.staying(), isIdle), nil
}

// growBehindPartition cuts off a minority, and starts new servers on its side.
func (c *cluster) growBehindPartition() error {
	near := c.shuffled(c.Nodes())[1+c.rng.Intn((len(c.Nodes())-1)/2):]
	isNear := func(name string) bool { return slices.Contains(near, c.Node(name)) }
	c.partition(func(from, to string) bool { return isNear(from) != isNear(to) })
	for range 2 + c.rng.Intn(2) {
		c.join()
		if err := c.work(1); err != nil {
			return err
		}
	}

	collectors, err := c.workApart()
	if far := without(collectors, near); len(far) > 0 && len(far) < len(collectors) {
		c.counts[bothSidesCollected]++
	}
	return err
}

// replaceAfterOutage crashes all servers, and starts new ones. The old ones may then restart behind
// a partition.
func (c *cluster) replaceAfterOutage() error {
	old := slices.Clone(c.Nodes())
	for _, n := range old {
		c.crashNode(n)
	}
	for range 1 + c.rng.Intn(2) {
		c.join()
	}

	if chance(c.rng, 2) {
		isOld := func(name string) bool { return slices.Contains(old, c.Node(name)) }
		c.partition(func(from, to string) bool { return isOld(from) != isOld(to) })
		for _, n := range old {
			c.restart(n)
		}
	}

	_, err := c.workApart()
	return err
}

// outlastRemoval keeps one or two servers away while the others collect.
func (c *cluster) outlastRemoval() error {
	nodes := c.shuffled(c.Nodes())
	c.isolate(nodes[0])
	if chance(c.rng, 2) {
		if _, err := c.workApart(); err != nil {
			return err
		}
		c.crashNode(nodes[1])
	}
	_, err := c.workApart()
	return err
}

// vanishSome crashes up to all servers but one, at once or at different events of the heal.
func (c *cluster) vanishSome() error {
	nodes := c.shuffled(c.Nodes())
	for i, n := range nodes[:1+c.rng.Intn(len(nodes)-1)] {
		if i == 0 || chance(c.rng, 3) {
			if err := c.runIntoHeal(); err != nil {
				return err
			}
		}
		if err := c.awaitSyncedServer(nodes[i+1:]); err != nil {
			return err
		}
		if slices.ContainsFunc(c.staying(), isDirty) {
			c.counts[vanishedInRepair]++
		}
		c.crashNode(n)
	}
	return nil
}

// awaitSyncedServer returns nil once one of the nodes has finished its initial sync.
func (c *cluster) awaitSyncedServer(nodes []*sim.Node) error {
	hasSynced := func() bool { return slices.ContainsFunc(nodes, isSynced) }
	if ok, err := c.runUntil(settleTime, hasSynced); ok || err != nil {
		return err
	}
	return fmt.Errorf("at %v: an initial sync has not ended", c.elapsed())
}

// runIntoHeal runs for a random number of events, usually from the moment when a node is dirty.
func (c *cluster) runIntoHeal() error {
	if !chance(c.rng, 4) {
		hasBegun := func() bool { return slices.ContainsFunc(c.staying(), isDirty) }
		if _, err := c.runUntil(voteTime, hasBegun); err != nil {
			return err
		}
	}

	last := c.Events() + uint64(c.rng.Intn(pick(c.rng, 5, 50, 200, 1000)))
	_, err := c.runUntil(time.Minute, func() bool { return c.Events() >= last })
	return err
}

func (c *cluster) shuffled(nodes []*sim.Node) []*sim.Node {
	nodes = slices.Clone(nodes)
	c.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// awaitRepayment returns nil once no node has a debt.
func (c *cluster) awaitRepayment() error {
	return c.await(settleTime, func() error {
		for _, n := range c.Nodes() {
			if debt := n.Engine().Debt(); len(debt) > 0 {
				return fmt.Errorf("%w: %s owes %v", errUnpaid, n.Name(), debt)
			}
		}
		return nil
	})
}
