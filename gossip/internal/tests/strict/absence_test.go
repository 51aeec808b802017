//go:build long

package strict

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// This file has the faults of the profile "long_absence": one node stays away, and returns only
// briefly, while the others are deployed.

const (
	absenceSteps = 12

	// keysPerSpace is the number of old keys that each space adds, so that most processes delete
	// keys in most spaces.
	keysPerSpace = 4
)

// stayAway spreads some keys, and cuts off one node. Both sides then change those keys.
func (c *cluster) stayAway() error {
	if err := c.spreadOldKeys(oldKeys + keysPerSpace*len(c.types)); err != nil {
		return err
	}
	old := slices.Clone(c.oracle.keys)
	away := c.randomNode()
	c.isolate(away)

	for i := range absenceSteps {
		// The absent node writes most at first, so that the others often have the last word.
		if err := c.changeShare(old, 1+3*i, away); err != nil {
			return err
		}
		if err := c.step(); err != nil {
			return err
		}
		if err := c.changeShare(old, 4, without(c.staying(), []*sim.Node{away})...); err != nil {
			return err
		}
		if err := c.disturbAbsence(away); err != nil {
			return err
		}
	}

	// The short TTLs end, and the others collect those values.
	return c.advance(between(c.rng, holdTime, 4*holdTime))
}

// changeShare changes each key with probability 1/n, on one of the given nodes.
func (c *cluster) changeShare(keys []*key, n int, nodes ...*sim.Node) error {
	for _, k := range keys {
		if !chance(c.rng, n) {
			continue
		}
		err := c.workload.changeBlindly(pick(c.rng, nodes...), k, c.elapsed())
		if err := ignoreRefusal(err); err != nil {
			return err
		}
	}
	return nil
}

// disturbAbsence may deploy the other servers, or let the absent node return briefly or restart.
func (c *cluster) disturbAbsence(away *sim.Node) error {
	switch c.rng.Intn(8) {
	case 0, 1:
		return c.deploy(without(servers(c.Nodes()), []*sim.Node{away}))
	case 2:
		return c.returnBriefly(away)
	case 3:
		c.restart(away)
	}
	return nil
}

// deploy restarts servers one at a time. Either all of them leave first, or all of them crash.
func (c *cluster) deploy(nodes []*sim.Node) error {
	isGraceful := chance(c.rng, 2)
	for _, n := range nodes {
		if isGraceful {
			c.leaveNode(n)
		}
		if err := c.awaitHandoffs(); err != nil {
			return err
		}

		c.restart(n)
		if err := c.advance(between(c.rng, 0, time.Second)); err != nil {
			return err
		}
	}

	c.counts[deployWhileAway]++
	return nil
}

// returnBriefly ends the partition for a moment, during which the network is slow. The others see
// that the node is alive, but there may be no time for its writes to arrive.
func (c *cluster) returnBriefly(away *sim.Node) error {
	slow := c.link
	slow.Bandwidth = pick[int64](c.rng, 1e3, 1e4)
	if err := c.SetLink(slow); err != nil {
		return err
	}
	c.heal()
	if err := c.advance(between(c.rng, 0, 1500*time.Millisecond)); err != nil {
		return err
	}

	isListed := func(n *sim.Node) bool { return n != away && listsAlive(n, away) }
	if slices.ContainsFunc(c.Nodes(), isListed) && c.oracle.hasUnshared(away.Name()) {
		c.counts[briefReturn]++
	}

	c.isolate(away)
	return c.SetLink(c.link)
}

// hasUnshared reports whether some key's last write is by node, and no other node has shown it.
func (o *oracle) hasUnshared(node string) bool {
	return slices.ContainsFunc(o.keys, func(k *key) bool {
		last := k.last()
		return last.node == node && last.added != 0 && !last.isShared
	})
}
