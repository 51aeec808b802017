//go:build long

package random

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// This file has the faults and checks of the slow profile. Its connections are so slow that transferring less
// than a megabyte outlasts the library's timeouts.

const (
	// slowTimeout is the deadline of calls that may wait for a transfer. It only ends a call that hangs.
	slowTimeout = 20 * time.Minute
	// maxQueueTime is about how long the slowest line takes to carry all of the ballast.
	maxQueueTime = time.Minute

	initialBlocks = 60
	maxBlocks     = 120
)

// A slowPath describes the network of a slow run.
type slowPath struct {
	faults        memnet.Faults
	bitsPerSecond int64 // of each node's line
}

// transferTime returns how long a line takes to carry size bytes.
func (p slowPath) transferTime(size int) time.Duration {
	return time.Duration(8*size) * time.Second / time.Duration(p.bitsPerSecond)
}

func chooseSlowPath(d dice) slowPath {
	delay := oneOf(d, 30*time.Millisecond, 40*time.Millisecond, 150*time.Millisecond)
	return slowPath{
		faults:        memnet.Faults{MinDelay: delay, MaxDelay: delay + delay/4, Loss: oneOf(d, 0, 0.01), Calls: true},
		bitsPerSecond: oneOf[int64](d, 128_000, 256_000, 512_000),
	}
}

// slowDown gives all nodes the initial ballast, and then narrows their lines.
func (c *cluster) slowDown() {
	c.addBlocks(initialBlocks)
	c.settle(notConverged, c.difference)
	c.path = chooseSlowPath(c.dice)
	c.report.tracef("slow path: %+v", c.path)
	c.net.SetFaults(c.path.faults)
	for _, m := range c.machines {
		c.net.SetBandwidth(m.name, c.path.bitsPerSecond)
	}
}

func (c *cluster) addBlocks(count int) {
	n := c.anyNode()
	load := n.attached[bulkKeys].workload.(*bulkLoad)
	for range min(count, maxBlocks-c.blocks) {
		c.driver.sleep(minWriteGap)
		load.next = load.addBlock
		if c.write(n, bulkKeys) != nil {
			c.blocks++
		}
	}
}

// importBulk makes one node write more than its line can carry for a while.
func (c *cluster) importBulk() { c.addBlocks(c.dice.between(10, 30)) }

// thinBulk deletes scattered items, and often leaves time to collect their tombstones.
func (c *cluster) thinBulk() {
	n := c.anyNode()
	load := n.attached[bulkKeys].workload.(*bulkLoad)
	load.next = load.thin
	c.write(n, bulkKeys)
	c.writeFor(oneOf(c.dice, time.Second, 3*shortRemoveAfter))
}

// missDeletes stops a node while items are deleted.
func (c *cluster) missDeletes() {
	n := c.anyNode()
	if how, ok := c.chooseExit(n, true); ok {
		c.stop(n, how, true)
		c.thinBulk()
		c.restart(n.machine)
		c.writeFor(c.dice.upTo(time.Minute))
	}
}

// writeDuring makes the nodes write until a call has returned. It passes the error to check at that moment.
func (c *cluster) writeDuring(timeout time.Duration, call func(context.Context) error, check func(error)) {
	returned := false
	c.driver.spawn(timeout, call, func(err error) {
		returned = true
		check(err)
	})
	for !returned {
		c.writeFor(checkInterval)
	}
}

// leaveSlowly is like leave, but the other nodes keep writing, and need not be ready. As long as n can reach
// one of them, any reported loss is wrong: either nothing was lost, or Leave gave up too soon.
func (c *cluster) leaveSlowly(n *node) (result error) {
	const drainPercent = 50
	if c.dice.percent(drainPercent) {
		drain := func(ctx context.Context) error { return c.hooks.drain(n.Node, ctx) }
		c.writeDuring(callTimeout, drain, func(err error) { c.checkDrain(n, err) })
	}
	c.observe()
	c.running = filter(c.running, func(other *node) bool { return other != n })
	had := c.writesOf(n)
	leave := func(ctx context.Context) error { return c.hooks.leave(n.Node, ctx) }
	c.writeDuring(slowTimeout, leave, func(err error) {
		result = err
		if err != nil && len(c.neighbors(n.machine)) > 0 {
			c.report.fail(falseLoss, "Leave on %v: %v", n, err)
		}
		if err == nil && n.machine.dir == "" {
			c.checkHandoff(n, had)
		}
	})
	return result
}

func (c *cluster) checkDrain(n *node, err error) {
	if err != nil {
		c.report.fail(callFailed, "Drain on %v: %v", n, err)
		return
	}
	isDraining := func(m gossip.Member) bool { return m.Name == n.machine.name && m.Draining }
	for _, other := range c.neighbors(n.machine) {
		if !slices.ContainsFunc(other.Members(), isDraining) {
			c.report.fail(falseDrain, "%v does not know that %v is draining", other, n)
		}
	}
}

// startSynced calls Synced on a new node in the background. The node must then reflect the writes that all of its
// synced neighbors held, provided that one of those is still there to repair it.
func (c *cluster) startSynced(n *node) {
	sources := filter(c.neighbors(n.machine), func(other *node) bool { return other.Status().Synced })
	writes := c.history.writes
	for _, source := range sources {
		writes = source.canPassOn(writes)
	}
	partitions := c.partitions
	synced := func(ctx context.Context) error { return c.hooks.synced(n.Node, ctx) }
	c.driver.spawn(slowTimeout, synced, func(err error) {
		c.report.tracef("Synced on %v: %v", n, err)
		canRepair := func(source *node) bool { return slices.Contains(c.running, source) && source.Status().Clean }
		switch {
		case errors.Is(err, gossip.ErrClosed), c.partitions != partitions, !slices.ContainsFunc(sources, canRepair):
		case err != nil:
			c.report.fail(callFailed, "Synced on %v: %v", n, err)
		default:
			c.checkReflects(n, writes, falseSynced)
		}
	})
}

func (c *cluster) checkReflects(n *node, writes []*write, k kind) {
	s := n.snapshot()
	for _, w := range writes {
		if it := s.contradiction(w); it != nil {
			c.report.failUnless(lostWrite(w), k, "%v (clean=%v) lacks %v: %v", n, s.status.Clean, w, it)
		}
	}
}

// syncEdge makes a node outside the cluster read a member's state through Sync.
func (c *cluster) syncEdge() {
	source := c.anyNode()
	if !c.isConnected() || c.notReady() != "" {
		return
	}
	if c.edge == nil {
		c.startEdge()
	}
	c.observe()
	writes := source.canPassOn(c.history.writes)
	c.report.tracef("the edge syncs with %v", source)
	near, far, hangUp := c.openStream()
	defer hangUp()
	both := func(ctx context.Context) error {
		sent := make(chan error)
		go func() { sent <- source.Sync(ctx, far, gossip.SyncConfig{}) }()
		err := c.edge.Sync(ctx, near, gossip.SyncConfig{ReadOnly: true})
		return errors.Join(err, <-sent)
	}
	c.writeDuring(slowTimeout, both, func(err error) {
		c.report.tracef("Sync: %v", err)
		if err != nil {
			c.report.fail(callFailed, "Sync with %v: %v", source, err)
		} else if source.Status().Clean {
			c.checkReflects(c.edge, writes, falseSynced)
		}
	})
}

func (c *cluster) startEdge() {
	endpoint, err := memnet.New(memnet.Config{}).Join("edge")
	c.must(err)
	cfg := c.config
	cfg.Name = endpoint.Name()
	cfg.Transport = endpoint
	c.edge = &node{machine: &machine{name: cfg.Name}, history: c.history, report: c.report, attached: map[*space]*attachment{}}
	c.edge.Node, err = gossip.Start(c.driver.ctx, cfg)
	c.must(err)
	c.attachSpaces(c.edge)
}

// openStream returns the ends of a connection over a slow path of its own.
func (c *cluster) openStream() (near, far net.Conn, hangUp func()) {
	network := memnet.New(memnet.Config{Faults: c.path.faults})
	network.SetBandwidth("near", c.path.bitsPerSecond)
	from, err := network.Join("near")
	c.must(err)
	to, err := network.Join("far")
	c.must(err)
	incoming := make(chan net.Conn, 1)
	to.HandleCalls(func(_ string, conn net.Conn) { incoming <- conn })
	near, err = from.Call(c.driver.ctx, "far")
	c.must(err)
	return near, <-incoming, func() {
		network.Crash("near")
		network.Crash("far")
	}
}
