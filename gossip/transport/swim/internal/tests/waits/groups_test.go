//go:build long

package waits

import (
	"context"
	"path/filepath"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
)

// playGroups checks the waits in a group of three members.
func playGroups(c *cluster) {
	// The members of a group may lack links to each other, which take two round trips to open.
	spread := c.trips(2) + c.hop()
	confirmation := spread + c.trips(0.5)

	var hosts []*group.Host
	parents := c.shuffled(c.members)[:3]
	for _, parent := range parents {
		hosts = append(hosts, c.openGroups(parent))
	}
	c.pause()

	var groups []*group.Group
	var nodes []*node
	for i, host := range hosts {
		g, n := c.joinGroup(host, parents[i])
		groups = append(groups, g)
		nodes = append(nodes, n)
		if i > 0 {
			c.checkAwait("group, first write", spread, n, nodes[0])
			c.checkConfirms("group, after Join", confirmation, n)
		}
		c.checkWatch("group, after Join", spread, nodes[0], nodes)
		time.Sleep(c.spread()) // a node that has not heard of the group would create an empty one
		c.pause()
	}

	c.checkWatch("group", spread, pick(c.rng, nodes), nodes)
	c.pause()
	c.checkConfirms("group", confirmation, pick(c.rng, nodes))
	c.pause()
	c.checkTokens("group", spread, [3]*node(c.shuffled(nodes)), pick(c.rng, nodes))

	// The node hands off before and after it tells the others, which is a write of its parent.
	c.write(nodes[2])
	c.within("group: Leave", 2*c.handoff()+c.confirmation(), groups[2].Leave)
	c.write(nodes[0])
	c.within("group: Confirm(All) after a Leave", c.spread()+c.batching()+confirmation, confirm(nodes[0], gossip.All))
	c.pause()

	_, nodes[2] = c.joinGroup(hosts[2], parents[2])
	c.checkAwait("group, after a second Join", spread, nodes[2], nodes[1])
	c.checkWatch("group, after a second Join", spread, nodes[0], nodes)
}

func (c *cluster) openGroups(parent *node) (host *group.Host) {
	dir := ""
	if c.stored {
		dir = filepath.Join(c.dir, parent.name+"-groups")
	}
	c.within("group.Open", 0, func(ctx context.Context) (err error) {
		host, err = group.Open(ctx, parent.Node, dir)
		return err
	})
	return host
}

// joinGroup joins the group, and waits until it is synced.
func (c *cluster) joinGroup(host *group.Host, parent *node) (g *group.Group, n *node) {
	// The parent announces the node with a confirmed write. The node then connects to its peers,
	// and runs an exchange with each.
	bound := c.confirmation() + c.trips(8) + 2*c.batching()
	c.within("group: Join and Synced", bound, func(ctx context.Context) (err error) {
		g, err = host.Join(ctx, "group", group.Config{Stored: c.stored})
		if err != nil {
			return err
		}
		n = c.observe(parent.name, g.Node)
		return g.Synced(ctx)
	})

	// A peer can send its data before the parent's write has told it of the node. The node's first
	// write waits until the peer has learned of the node, and for the exchange of the next fast
	// round.
	n.firstWrite = c.spread() + c.batching() + fastTick + c.trips(1)
	return g, n
}
