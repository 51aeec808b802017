// Package gossiptest runs clusters in tests. The nodes are real [gossip.Node] values that
// communicate over an in-memory network and are closed when the test ends.
//
//	cluster := gossiptest.Start(t, "a", "b")
//	var here, there model.Map[bool]
//	err := errors.Join(
//		cluster.Node("a").Attach("flags", &here),
//		cluster.Node("b").Attach("flags", &there),
//		here.Set(t.Context(), "new-search", true),
//	)
//	if err != nil {
//		t.Fatal(err)
//	}
//	cluster.Agree() // node b now has the flag
//
// Clusters also work inside a [testing/synctest] bubble. Under the race detector, run such tests
// with -cpu 1, because a bubble's timers can otherwise crash the detector
// (https://go.dev/issue/78156).
//
// See [Testing] in the manual for partitions, crashes, message loss, and TLS.
//
// [Testing]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/testing.md
package gossiptest

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A Cluster is a set of nodes that run in one process. All methods are safe for concurrent use, but
// Join, Node, and Agree can fail the test and must be called from the test's goroutine.
type Cluster struct {
	// Network connects the nodes. Use it to crash a node, or to drop, delay, or duplicate messages.
	// For partitions, use [Cluster.Partition] instead, so that [Cluster.Agree] takes them into
	// account.
	Network *memnet.Network

	t     testing.TB
	mu    sync.Mutex
	nodes map[string]*gossip.Node
	side  map[string]int // each node's group in the current partition
}

// Start starts one node for each name, as [Cluster.Join] does, and returns the cluster. The nodes
// are closed when the test ends.
func Start(t testing.TB, names ...string) *Cluster {
	t.Helper()
	c := &Cluster{Network: memnet.New(memnet.Config{}), t: t, nodes: map[string]*gossip.Node{}}
	for _, name := range names {
		c.Join(name)
	}
	return c
}

// Join starts a node with the default configuration, waits until it is synced (see
// [gossip.Node.Synced]), and returns it. It fails the test if the node cannot start.
//
// To simulate a restart, close a node and call Join with its name. The new node starts empty and
// fetches the state from the others.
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

// Node returns the node most recently started with the given name. It fails the test if there is
// none.
func (c *Cluster) Node(name string) *gossip.Node {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[name]
	if n == nil {
		c.t.Fatalf("gossiptest: no node named %q", name)
	}
	return n
}

// Partition splits the network so that nodes in different groups cannot reach each other. Nodes
// that are not listed form one more group. Partition replaces any earlier partition.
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

// Heal removes the partition, if there is one.
func (c *Cluster) Heal() { c.Partition() }

// Agree waits until all running nodes on the same side of the partition have equal version vectors,
// which means that they have received the same writes. It fails the test if that takes longer than
// [Timeout].
func (c *Cluster) Agree() {
	c.t.Helper()
	Eventually(c.t, "the nodes agree", c.checkAgreement)
}

// checkAgreement returns an error that describes two nodes that should agree and do not, or nil.
func (c *Cluster) checkAgreement() error {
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
			return fmt.Errorf("version vectors differ: %s has %v, %s has %v", f.name, f.Vector, name, now.Vector)
		}
	}
	return nil
}

// Timeout is how long [Eventually] and [Cluster.Agree] wait before they fail the test.
const Timeout = testutil.Timeout

// Eventually polls cond until it returns true or a nil error. If that takes longer than [Timeout],
// it fails the test with a message that includes the description what and the last error. It must
// be called from the test's goroutine.
//
//	gossiptest.Eventually(t, "the flag reaches b", func() bool { return flags.Len() == 1 })
func Eventually[F func() bool | func() error](t testing.TB, what string, cond F) {
	t.Helper()
	testutil.Eventually(t, what, cond)
}
