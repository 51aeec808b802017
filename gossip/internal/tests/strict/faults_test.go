//go:build long

package strict

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

func (c *cluster) randomNode() *sim.Node { return pick(c.rng, c.Nodes()...) }

// staying returns the nodes that are up and not leaving. At least one of them is a server.
func (c *cluster) staying() []*sim.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes()), func(n *sim.Node) bool { return !n.Up() || n.Leaving() })
}

func (c *cluster) randomUpNode() *sim.Node { return pick(c.rng, c.staying()...) }

// cut replaces the current partition with a new one.
func (c *cluster) cut() {
	switch c.rng.Intn(4) {
	case 0:
		c.partition(sim.OneWay(c.rng, c.Nodes()))
	case 1:
		c.partition(sim.Halves(c.rng, c.Nodes()))
	default:
		c.isolate(c.randomUpNode())
	}
}

// isolate replaces the current partition with one that cuts off n.
func (c *cluster) isolate(n *sim.Node) { c.partition(sim.Isolate(n.Name())) }

func (c *cluster) partition(cut sim.Cut) {
	c.Heal()
	c.isCut = true
	c.Cut(cut)
	c.members.cut(cut, c.Nodes(), c.elapsed())
}

func (c *cluster) heal() {
	c.Heal()
	c.isCut = false
	c.members.change()
}

// pause pauses one node, or resumes all.
func (c *cluster) pause() {
	if chance(c.rng, 2) {
		c.pauseNode(c.randomUpNode())
	} else {
		c.resumeAll()
	}
}

func (c *cluster) pauseNode(n *sim.Node) {
	c.Pause(n)
	c.paused[n] = true
	c.members.disturb(n, c.elapsed())
}

func (c *cluster) resumeAll() {
	for _, n := range c.Nodes() {
		c.Resume(n)
	}
	clear(c.paused)
}

// forget makes one node remove another, or restores every node's membership.
func (c *cluster) forget() {
	at, peer := c.randomUpNode(), c.randomNode()
	if at == peer || chance(c.rng, 2) {
		c.recallAll()
	} else {
		c.Forget(at, peer)
		c.members.disturb(peer, c.elapsed())
	}
}

func (c *cluster) recallAll() {
	for _, at := range c.staying() {
		for _, peer := range c.Nodes() {
			if at != peer {
				c.Recall(at, peer)
			}
		}
	}
}

func (c *cluster) join() {
	limit := maxServers
	if c.profile.isSparse {
		limit = maxSparseServers
	}
	if n := len(servers(c.Nodes())); n < limit {
		c.Join(fmt.Sprint("n", n))
		c.members.join(c.elapsed())
	}
}

// mayStop reports whether two servers with right clocks would remain without n.
func (c *cluster) mayStop(n *sim.Node) bool {
	return len(without(servers(c.staying()), []*sim.Node{n, c.wrongClock})) >= 2
}

func (c *cluster) crash() {
	if n := c.randomUpNode(); c.mayStop(n) {
		c.crashNode(n)
	}
}

func (c *cluster) crashNode(n *sim.Node) {
	c.breakStreams(n)
	c.Crash(n)
	c.members.disturb(n, c.elapsed())
}

func (c *cluster) leave() {
	if n := c.randomUpNode(); c.mayStop(n) {
		c.leaveNode(n)
	}
}

func (c *cluster) leaveNode(n *sim.Node) {
	c.endStreams(n)
	c.Leave(n)
	c.members.leave(n, c.elapsed())
}

func (c *cluster) restartAny() {
	if n := c.randomNode(); c.mayRestart(n) {
		c.restart(n)
	}
}

// mayRestart reports whether n may restart now. A fast client can be the only voter after the
// servers have excluded each other. It then collects live values while it is offline, and a restart
// would spread that loss.
func (c *cluster) mayRestart(n *sim.Node) bool {
	isFastClient := c.profile.clock == outvotedClock && c.profile.hasClients && c.oracle.lead(n) > 0
	isOnline := slices.ContainsFunc(c.streams, func(s stream) bool { return s.client == n })
	return !isFastClient || isOnline || !c.members.mayHaveForced(c.elapsed())
}

// restart starts a new process from the node's disk, after crashing the current one.
func (c *cluster) restart(n *sim.Node) {
	c.oracle.endProcess(n.Name(), c.elapsed())
	c.startProcess(n, true)
}

// startProcess replaces the process of a node, with or without its disk.
func (c *cluster) startProcess(n *sim.Node, keepsDisk bool) {
	c.breakStreams(n)
	c.Restart(n, keepsDisk)
	delete(c.paused, n)
	c.members.disturb(n, c.elapsed())
}

// loseDisk restarts a node without its state.
func (c *cluster) loseDisk() {
	n := c.randomNode()
	c.oracle.loseDisk(n.Name())
	c.oracle.endProcess(n.Name(), c.elapsed())
	c.startProcess(n, false)
}

// retire makes one node declare another lost, although it will return, or is only cut off.
func (c *cluster) retire() {
	at, lost := c.randomUpServer(), c.randomNode()
	if at == lost || !c.mayRetire(at.Name()) {
		return
	}
	if err := c.Retire(at, lost); err == nil { // it refuses a node that it regards as alive
		c.members.retire(lost, c.elapsed())
	}
}

// attachAll makes the running nodes attach the spaces that they have only relayed.
func (c *cluster) attachAll() {
	for _, n := range c.staying() {
		for _, t := range c.types {
			if n.Model(t.space) != nil {
				continue
			}
			if err := c.Attach(n, t.space); err != nil {
				panic(err)
			}
		}
	}
}

// mayRetire reports whether a node may call Retire, which can make it a majority by itself. With a
// fast clock, it would then collect values that are still live elsewhere.
func (c *cluster) mayRetire(node string) bool {
	return c.profile.clock != outvotedClock || node != c.wrongName
}

// mayExclude reports whether a node may use ExcludeAfter. The exclusions of any member can leave a
// fast member as the only voter. A client would collect its own deletes alone, and servers keep
// those values while timestamps are ahead (C4).
func (c *cluster) mayExclude(node string) bool {
	if c.profile.clock != outvotedClock {
		return true
	}
	return c.profile.hasClients && !strings.HasPrefix(node, clientPrefix)
}

// setClock makes the clock of one node wrong.
func (c *cluster) setClock() {
	const day = 24 * time.Hour
	offset := pick(c.rng, 10*time.Second, 8*time.Minute, 10*time.Minute, day, 20*365*day)
	if chance(c.rng, 4) {
		offset = -offset
	}
	c.wrongClock.SetClock(offset)
	c.oracle.setClock(c.wrongName, offset)

	// A node trusts its own clock most if it starts without peers.
	if chance(c.rng, 2) {
		c.isolate(c.wrongClock)
	}

	// A process that has always been alone mistakes a backward step of its clock for a correction,
	// and backdates its own values.
	wasAlone := c.wrongClock.Engine().Stats().UpdatesApplied == 0
	wouldBackdate := offset < 0 && wasAlone && c.profile.clock == outvotedClock
	if !chance(c.rng, 3) || wouldBackdate {
		c.restart(c.wrongClock)
	}
}

// bootFast restarts one node while it is cut off, with a clock by which every TTL has ended. The
// error is less than MaxDrift, so the other nodes will accept its timestamps.
func (c *cluster) bootFast() {
	const offset = longTTL + 3*time.Minute
	c.wrongClock.SetClock(offset)
	c.oracle.setClock(c.wrongName, offset)

	c.isolate(c.wrongClock)
	c.restart(c.wrongClock)
}

// correctClock makes the wrong clock right, with or without a restart.
func (c *cluster) correctClock() {
	c.wrongClock.SetClock(0)
	if chance(c.rng, 2) {
		c.restart(c.wrongClock)
		c.oracle.isRestored = true
	}
}
