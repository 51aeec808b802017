package strict

import (
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// A profile is a mix of faults.
type profile struct {
	name       string
	faults     []func(*cluster)
	setsClock  bool                   // the faults include setClock
	hasClients bool                   // stream clients come and go
	isOld      func(node string) bool // selects the nodes that lack the newest message format; may be nil
}

var (
	cuts     = []func(*cluster){(*cluster).cut, (*cluster).cut, (*cluster).heal, (*cluster).pause, (*cluster).forget, (*cluster).join}
	restarts = []func(*cluster){
		(*cluster).cut, (*cluster).cut, (*cluster).heal, (*cluster).join, (*cluster).crash, (*cluster).leave, (*cluster).restartAny,
		(*cluster).restartAny, (*cluster).retire, (*cluster).attachAll,
	}
)

var profiles = []profile{
	{name: "cuts", faults: cuts},
	{name: "restarts", faults: restarts},
	{name: "mixed", faults: restarts, isOld: func(node string) bool { return node[1]%2 == 0 }},
	{name: "clocks", setsClock: true, faults: []func(*cluster){
		(*cluster).cut, (*cluster).heal, (*cluster).pause, (*cluster).restartAny, (*cluster).setClock,
	}},
	clientProfile,
}

func (c *cluster) randomNode() *sim.Node { return pick(c.rng, c.Nodes()...) }

// staying returns the nodes that are up and not leaving. There are always at least two.
func (c *cluster) staying() []*sim.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes()), func(n *sim.Node) bool { return !n.Up() || n.Leaving() })
}

func (c *cluster) randomUpNode() *sim.Node { return pick(c.rng, c.staying()...) }

// cut replaces the current partition with a new one.
func (c *cluster) cut() {
	c.Heal()
	c.isCut = true
	switch c.rng.Intn(4) {
	case 0:
		c.Cut(sim.OneWay(c.rng, c.Nodes()))
	case 1:
		c.Cut(sim.Halves(c.rng, c.Nodes()))
	default:
		c.Cut(sim.Isolate(c.randomUpNode().Name()))
	}
}

func (c *cluster) heal() {
	c.Heal()
	c.isCut = false
}

// pause pauses one node, or resumes all.
func (c *cluster) pause() {
	if chance(c.rng, 2) {
		c.Pause(c.randomUpNode())
	} else {
		c.resumeAll()
	}
}

func (c *cluster) resumeAll() {
	for _, n := range c.Nodes() {
		c.Resume(n)
	}
}

// forget makes one node remove another, or restores every node's membership.
func (c *cluster) forget() {
	at, peer := c.randomUpNode(), c.randomNode()
	if at == peer || chance(c.rng, 2) {
		c.recallAll()
	} else {
		c.Forget(at, peer)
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
	if len(c.Nodes()) < maxNodes {
		c.Join(fmt.Sprint("n", len(c.Nodes())))
	}
}

func (c *cluster) crash() {
	if len(c.staying()) > 2 {
		c.Crash(c.randomUpNode())
	}
}

func (c *cluster) leave() {
	if len(c.staying()) > 2 {
		c.Leave(c.randomUpNode())
	}
}

func (c *cluster) restartAny() { c.restart(c.randomNode()) }

// restart starts a new process from the node's disk, after crashing the current one.
func (c *cluster) restart(n *sim.Node) {
	c.oracle.endProcess(n.Name(), c.elapsed())
	c.breakStreams(n)
	c.Restart(n, true)
}

// retire makes one node declare another lost, although it will return, or is only cut off.
func (c *cluster) retire() {
	at, lost := c.randomUpNode(), c.randomNode()
	if at != lost {
		_ = c.Retire(at, lost) // it refuses a node that it regards as alive
	}
}

// attachAll makes the running nodes attach the spaces that they have only relayed.
func (c *cluster) attachAll() {
	for _, n := range c.staying() {
		for _, t := range c.oracle.types {
			if n.Model(t.space) != nil {
				continue
			}
			if err := c.Attach(n, t.space); err != nil {
				panic(err)
			}
		}
	}
}

// setClock makes the clock of one node wrong, once in each run. After several steps, a node that is away
// could miss a correction of timestamps, and bring a deleted key back (D10).
func (c *cluster) setClock() {
	if c.clockWasSet {
		return
	}
	c.clockWasSet = true
	offset := pick(c.rng, 10*time.Second, 10*time.Minute, 24*time.Hour, 20*365*24*time.Hour)
	c.wrongClock.SetClock(pick(c.rng, offset, offset, -offset))
	if chance(c.rng, 4) {
		c.restart(c.wrongClock)
	}
}
