//go:build long

package strict

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// This file has the faults of the profile in which crashed servers remain members.

// voteTime is enough time to exclude a crashed member, and for a new node to become a voter.
const voteTime = 2 * time.Second

// replaceAndPartition replaces servers, often until the running ones are no majority of the
// members. It then partitions the cluster, and injects a few more faults.
func (c *cluster) replaceAndPartition() error {
	if err := c.SetLink(sim.Link{Delay: c.delay}); err != nil {
		return err
	}

	if c.profile.hasClients {
		return c.isolateWithClients()
	}
	for range c.rng.Intn(4) {
		if err := c.replaceServer(); err != nil {
			return err
		}
	}

	if err := c.changeAndWait(); err != nil {
		return err
	}
	c.cutInHalf()
	if err := c.writeAndConfirm(c.staying()...); err != nil {
		return err
	}

	for range steps / 8 {
		if err := c.step(); err != nil {
			return err
		}
	}
	return nil
}

// replaceServer crashes a server, requires the others to confirm without it, and starts a server
// with a new name.
func (c *cluster) replaceServer() error {
	if err := c.confirmEverywhere(); err != nil {
		return err
	}
	if err := c.advance(voteTime); err != nil {
		return err
	}

	c.crash()
	if err := c.changeSome(); err != nil {
		return err
	}
	if err := c.confirmEverywhere(); err != nil {
		return err
	}
	if err := c.advance(voteTime); err != nil {
		return err
	}

	c.join()
	return nil
}

// isolateWithClients cuts off a server together with all clients, which outvote the other servers.
func (c *cluster) isolateWithClients() error {
	server := c.randomUpServer()
	for _, client := range c.clients {
		c.openStream(stream{server, client})
	}
	if err := c.changeAndWait(); err != nil {
		return err
	}

	isolate := sim.Isolate(server.Name())
	c.partition(func(from, to string) bool { return areServers(from, to) && isolate(from, to) })
	return c.writeAndConfirm(server)
}

// cutInHalf splits the running nodes as evenly as possible.
func (c *cluster) cutInHalf() {
	nodes := c.staying()
	isInHalf := map[string]bool{}
	for _, i := range c.rng.Perm(len(nodes))[:len(nodes)/2] {
		isInHalf[nodes[i].Name()] = true
	}
	c.partition(func(from, to string) bool { return isInHalf[from] != isInHalf[to] })
}

// writeAndConfirm makes each node write and call Confirm, and waits until the calls have ended.
func (c *cluster) writeAndConfirm(nodes ...*sim.Node) error {
	for _, n := range nodes {
		if err := c.workload.change(n, c.elapsed()); err != nil {
			return err
		}
		c.confirm(n, voteTime)
	}
	return c.advance(voteTime + readInterval)
}

// changeAndWait makes a few changes, and lets voteTime pass.
func (c *cluster) changeAndWait() error {
	if err := c.changeSome(); err != nil {
		return err
	}
	return c.advance(voteTime)
}
