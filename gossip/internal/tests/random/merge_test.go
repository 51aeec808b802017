//go:build long

package random

import (
	"context"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

const (
	// sharedName is the name that both clusters use for a node that is deployed repeatedly.
	sharedName = "web"
	// manyDeployments gives one name a long list of pruned incarnations, which a merge must keep.
	manyDeployments = 75
	fewDeployments  = 3
)

// A joiner adds Join to an endpoint. Two clusters are the sides of a partition, which Join removes.
type joiner struct {
	*memnet.Endpoint
	net *memnet.Network
}

func (j joiner) Join(_ context.Context, addrs ...string) (int, error) {
	j.net.Heal()
	return len(addrs), nil
}

// growAndMerge grows one cluster, then another that has never met it, and joins the two.
func (c *cluster) growAndMerge() {
	const nodesPerCluster, writesPerNode, maxWait = 2, 10, 2 * shortRemoveAfter
	for side := range 2 {
		for range nodesPerCluster {
			c.start(c.newMachine("", side))
		}
		c.driver.sleep(startupTime)
		for range fewDeployments {
			c.deploy(side, writesPerNode, c.spaces)
		}
		c.redeploy(side, oneOf(c.dice, fewDeployments, side*manyDeployments))
		c.writeFor(c.dice.upTo(maxWait))
	}
	if !c.await(c.convergenceTimeout(), c.notReady) {
		c.report.fail(notConverged, "before the merge: %s", c.notReady())
	}
	n := c.anyNode()
	c.join(n, filter(c.running, func(other *node) bool { return other.machine.side != n.machine.side })[0])
	c.heal()
}

// redeploy runs incarnations whose writes do not last, so that they are pruned.
func (c *cluster) redeploy(side, times int) {
	const writes = 2
	for range times {
		c.deploy(side, writes, []*space{hotKeys})
	}
}

// deploy runs a node with the shared name and no directory, which writes and then leaves.
func (c *cluster) deploy(side, writes int, spaces []*space) {
	const admissionTime = 250 * time.Millisecond
	m := c.newMachine(sharedName, side)
	m.dir = ""
	n := c.start(m)
	c.driver.sleep(admissionTime)
	for range writes {
		c.driver.sleep(minWriteGap)
		c.write(n, oneOf(c.dice, spaces...))
	}
	c.stop(n, byLeave, false)
}
