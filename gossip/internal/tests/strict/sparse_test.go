//go:build long

package strict

import (
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// This file has the faults of the profile whose cluster is too large for a full mesh.

const (
	// minSparseServers leaves a cluster too large for a full mesh while one node is away.
	minSparseServers = 18
	maxSparseServers = 21
	sparseSteps      = 8
)

// Every sparse run must have these events, and those in [sparseEvents].
const (
	updateRelayed  = "update relayed over a link"
	linksMissing   = "node with more live peers than links"
	wroteToSilent  = "write while a silent host had links"
	leftWithWrites = "departure without a handoff"
	allStopped     = "restart of the whole cluster"
)

var sparseEvents = []string{updateRelayed, linksMissing, "prune", wroteToSilent, leftWithWrites, allStopped}

// An episode is a fault that takes time.
type episode func() error

// planEpisodes returns the episodes of a run, by the step that they precede.
func (c *cluster) planEpisodes() map[int]episode {
	if !c.profile.isSparse {
		return nil
	}
	at := c.rng.Perm(sparseSteps)
	return map[int]episode{at[0]: c.writePastSilentHost, at[1]: c.leaveWithWrites, at[2]: c.restartCluster}
}

// silence makes a host stop sending and receiving, without closing its links. If it restarts, it
// has lost power, and the messages to it have vanished. If it resumes, they arrive late.
func (c *cluster) silence() {
	if n := c.randomUpNode(); c.mayStop(n) {
		c.pauseNode(n)
	}
}

// leaveInHaste makes a node leave with a deadline that may be too short for its handoff.
func (c *cluster) leaveInHaste() {
	if n := c.randomUpNode(); c.mayStop(n) {
		c.leaveWithin(n, between(c.rng, 0, 200*time.Millisecond))
	}
}

func (c *cluster) leaveWithin(n *sim.Node, timeout time.Duration) {
	c.LeaveWithin(n, timeout)
	c.members.leave(n, c.elapsed())
}

// growTrees ends the faults of the nodes and partitions, and lets a few writers build their trees.
// It returns those writers.
func (c *cluster) growTrees() (writers []*sim.Node, err error) {
	if err := c.reunite(); err != nil {
		return nil, err
	}
	if ok, err := c.runUntil(settleTime, c.isWritable); err != nil {
		return nil, err
	} else if !ok {
		return nil, fmt.Errorf("at %v: some nodes have not been admitted", c.elapsed())
	}
	if err := c.advance(time.Second); err != nil {
		return nil, err
	}

	for range 1 + c.rng.Intn(3) {
		writers = append(writers, c.randomUpNode())
	}
	if err := c.writeSteadily(writers, time.Second); err != nil {
		return nil, err
	}

	lacksLinks := func(n *sim.Node) bool { return n.Engine().Links() < n.Engine().LivePeers()/2 }
	if slices.ContainsFunc(c.Nodes(), lacksLinks) {
		c.counts[linksMissing]++
	}
	return writers, nil
}

// isWritable reports whether all nodes have been admitted.
func (c *cluster) isWritable() bool {
	return !slices.ContainsFunc(c.Nodes(), func(n *sim.Node) bool { return n.Engine().IsJoining(n.Clock()) })
}

// writeSteadily lets d pass while the writers make a few changes per second.
func (c *cluster) writeSteadily(writers []*sim.Node, d time.Duration) error {
	const gap = 200 * time.Millisecond
	for ; d > 0; d -= gap {
		writer := pick(c.rng, writers...)
		if err := c.workload.change(writer, c.elapsed()); err != nil {
			return err
		}
		c.mayConfirm(writer)
		if err := c.advance(gap); err != nil {
			return err
		}
	}
	return nil
}

// writePastSilentHost silences a host in the trees of some writers, which go on writing.
func (c *cluster) writePastSilentHost() error {
	writers, err := c.growTrees()
	if err != nil {
		return err
	}

	host := pick(c.rng, without(c.Nodes(), writers)...)
	c.pauseNode(host)
	before := c.Counts()["write"]
	if err := c.writeSteadily(writers, between(c.rng, time.Second, 3*time.Second)); err != nil {
		return err
	}
	if c.Counts()["write"] > before && host.Engine().Links() > 0 {
		c.counts[wroteToSilent]++
	}

	if chance(c.rng, 2) {
		c.restart(host)
	}
	return nil
}

// leaveWithWrites makes a writer leave before any other node has acknowledged its last write.
func (c *cluster) leaveWithWrites() error {
	writers, err := c.growTrees()
	if err != nil {
		return err
	}

	n := writers[0]
	if err := c.workload.change(n, c.elapsed()); err != nil {
		return err
	}
	before := c.Counts()["handoff abandoned"]
	c.leaveWithin(n, 0)
	if err := c.awaitHandoffs(); err != nil {
		return err
	}
	if c.Counts()["handoff abandoned"] > before {
		c.counts[leftWithWrites]++
	}
	return nil
}

// restartCluster stops all nodes, and starts them again. Each of these steps happens either to all
// nodes at once, or in a random order over a few seconds. The nodes all crash, all leave, or do
// some of each.
func (c *cluster) restartCluster() error {
	c.resumeAll()
	crashShare := pick(c.rng, 0, 0, 0.3, 1)
	err := c.inTurn(func(n *sim.Node) {
		switch {
		case !n.Up():
		case c.rng.Float64() < crashShare:
			c.Crash(n)
			c.members.disturb(n, c.elapsed())
		default:
			c.leaveWithin(n, time.Second)
		}
	})
	if err != nil {
		return err
	}
	if err := c.awaitHandoffs(); err != nil {
		return err
	}

	if !slices.ContainsFunc(c.Nodes(), (*sim.Node).Up) {
		c.counts[allStopped]++
	}
	return c.inTurn(c.restart)
}

// inTurn calls do for all nodes in a random order, with or without pauses.
func (c *cluster) inTurn(do func(*sim.Node)) error {
	gap := pick(c.rng, 0, 20*time.Millisecond, 150*time.Millisecond)
	for _, i := range c.rng.Perm(len(c.Nodes())) {
		do(c.Nodes()[i])
		if err := c.advance(gap); err != nil {
			return err
		}
	}
	return nil
}

// countRelayed counts a live message that carries the updates of a node other than its sender.
func (c *cluster) countRelayed(m *message.Message) {
	isRelayed := func(b message.Batch) bool { return b.Replica.Node != m.From.Node && len(b.Updates) > 0 }
	if m.Kind == message.Live && slices.ContainsFunc(m.Batches, isRelayed) {
		c.counts[updateRelayed]++
	}
}
