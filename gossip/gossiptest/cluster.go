// Package gossiptest starts clusters for tests: real nodes on a network in memory, which end with
// the test.
//
//	cluster := gossiptest.Start(t, "a", "b", "c")
//	_ = cluster.Node("a").Attach("colours", &colours)
//
// It works in a bubble of package testing/synctest, too. With the race detector, run such tests
// with -cpu 1: timers of a bubble can crash the detector otherwise (https://go.dev/issue/78156).
package gossiptest

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Cluster is a cluster of nodes in one process. All methods are safe for concurrent use; those
// that fail the test must be called from its goroutine.
type Cluster struct {
	// Network connects the nodes. It can lose, delay and repeat messages.
	Network *memnet.Network

	t     testing.TB
	mu    sync.Mutex
	nodes map[string]*gossip.Node
	side  map[string]int // of the partition
}

// Start starts nodes with these names, and returns when all take writes. They are closed when
// the test ends.
func Start(t testing.TB, names ...string) *Cluster {
	t.Helper()
	c := &Cluster{Network: memnet.New(memnet.Config{}), t: t, nodes: map[string]*gossip.Node{}}
	for _, name := range names {
		c.Join(name)
	}
	return c
}

// Join starts one more node, or one whose name was that of a node that was closed: it has
// nothing then but what it gets from the others.
func (c *Cluster) Join(name string) *gossip.Node {
	c.t.Helper()
	endpoint, err := c.Network.Join(name)
	if err != nil {
		c.t.Fatal(err)
	}
	n, err := gossip.Start(c.t.Context(), gossip.Config{Name: name, Transport: endpoint})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = n.Close() }) // the test may have closed it
	if err := n.Synced(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[name] = n
	return n
}

// Node returns the node of a name. The test fails if there is none.
func (c *Cluster) Node(name string) *gossip.Node {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[name]
	if n == nil {
		c.t.Fatalf("gossiptest: no node %q", name)
	}
	return n
}

// Partition cuts the network: nodes of different groups cannot reach each other. Those in no
// group are on one further side. It takes the place of an earlier partition.
func (c *Cluster) Partition(groups ...[]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.side = map[string]int{}
	for i, names := range groups {
		for _, name := range names {
			c.side[name] = i + 1
		}
	}
	c.Network.Partition(groups...)
}

// Heal ends a partition.
func (c *Cluster) Heal() { c.Partition() }

// Agree waits until all nodes that can reach each other have the same updates, so that every earlier
// write is visible on all of them. The test fails if that takes longer than [Timeout].
func (c *Cluster) Agree() {
	c.t.Helper()
	Eventually(c.t, "the nodes agree", c.differ)
}

// differ returns an error that describes two nodes that should agree and do not, or nil.
func (c *Cluster) differ() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	type seen struct {
		name string
		clock.Vector
	}
	first := map[int]seen{} // by side
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		select {
		case <-c.nodes[name].Done():
			continue
		default:
		}
		now := seen{name, c.nodes[name].Status().Vector}
		side := c.side[name]
		if f, ok := first[side]; !ok {
			first[side] = now
		} else if f.Compare(now.Vector) != clock.Equal {
			return fmt.Errorf("%s knows %v, %s knows %v", f.name, f.Vector, name, now.Vector)
		}
	}
	return nil
}
