//go:build long || race

package outages

import (
	"context"
	"fmt"
	"hash/crc32"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// detectAfter is how long the failure detector takes.
const detectAfter = 5 * time.Second

// removeAfter is the documented default of gossip.Config.RemoveAfter.
const removeAfter = 10 * time.Minute

// A setup describes a cluster. All other settings are the defaults.
type setup struct {
	nodes   int
	spaces  int  // the number of maps that share the keys; 0 means one
	stored  bool // the nodes and their groups have directories
	inGroup bool // the maps are in a group that all nodes join
}

// A cluster is a set of running nodes and their network.
type cluster struct {
	t     *testing.T
	setup setup
	net   *memnet.Network
	dir   string
	names int     // the number of names used so far
	nodes []*node // oldest first
}

// A node is one process.
type node struct {
	name    string
	process *gossip.Node
	replica *gossip.Node // holds the maps: either process, or its group
	maps    []model.Map[string]

	serving bool // it receives requests
	cutOff  bool // it is on the smaller side of the partition
}

func (n *node) String() string { return n.name }

// mapOf returns the map to which a key belongs.
func (n *node) mapOf(key string) *model.Map[string] {
	hash := crc32.ChecksumIEEE([]byte(key))
	return &n.maps[hash%uint32(len(n.maps))]
}

func newCluster(t *testing.T, s setup, seed uint64) *cluster {
	c := &cluster{t: t, setup: s, dir: t.TempDir()}
	c.net = memnet.New(memnet.Config{
		Seed:        int64(seed),
		DetectAfter: detectAfter,
		Faults:      memnet.Faults{MinDelay: time.Millisecond},
	})
	t.Cleanup(func() {
		for _, n := range c.nodes {
			fixture.Crash(n.process)
		}
	})
	return c
}

// newName returns a name that no node has had.
func (c *cluster) newName() string {
	c.names++
	return fmt.Sprint("n", c.names)
}

// path returns a directory of the named node, or "" if the cluster is in memory.
func (c *cluster) path(name, subdirectory string) string {
	if !c.setup.stored {
		return ""
	}
	return filepath.Join(c.dir, name, subdirectory)
}

// start starts a process. Its maps are not usable until attach has returned.
func (c *cluster) start(name string) *node {
	endpoint, err := c.net.Join(name)
	fixture.Must(c.t, err)
	process, err := gossip.Start(c.t.Context(), gossip.Config{
		Name:      name,
		Transport: endpoint,
		Dir:       c.path(name, "node"),
		Logger:    c.logger(name),
	})
	fixture.Must(c.t, err)
	n := &node{name: name, process: process, replica: process}
	n.maps = make([]model.Map[string], max(1, c.setup.spaces))
	c.nodes = append(c.nodes, n)
	return n
}

// attach attaches the node's maps, and waits until it is synced. It may run on another goroutine.
func (c *cluster) attach(ctx context.Context, n *node) error {
	if c.setup.inGroup {
		host, err := group.OpenWith(ctx, n.process, group.HostConfig{Dir: c.path(n.name, "groups"), Logger: c.logger(n.name)})
		if err != nil {
			return err
		}
		joined, err := host.Join(ctx, "group", group.Config{Stored: c.setup.stored})
		if err != nil {
			return err
		}
		n.replica = joined.Node
	}
	for i := range n.maps {
		if err := n.replica.Attach(fmt.Sprint("data", i), &n.maps[i]); err != nil {
			return err
		}
	}
	return n.replica.Synced(ctx)
}

func (c *cluster) logger(name string) *slog.Logger {
	if !*trace {
		return nil
	}
	return slog.New(slog.NewTextHandler(c.t.Output(), nil)).With("process", name)
}

// remove ends a process without notice, unless it has already left.
func (c *cluster) remove(n *node) {
	c.net.Crash(n.name)
	fixture.Crash(n.process)
	c.nodes = slices.DeleteFunc(c.nodes, func(other *node) bool { return other == n })
}

// partition cuts the given nodes off from the others. They still reach each other.
func (c *cluster) partition(minority []*node) {
	var names []string
	for _, n := range minority {
		n.cutOff = true
		names = append(names, n.name)
	}
	c.net.Partition(names)
}

func (c *cluster) heal() {
	c.net.Heal()
	for _, n := range c.nodes {
		n.cutOff = false
	}
}

// limitMinority limits the bandwidth of the nodes that are cut off. Zero removes the limit.
func (c *cluster) limitMinority(bitsPerSecond int64) {
	for _, n := range c.minority() {
		c.net.SetBandwidth(n.name, bitsPerSecond)
	}
}

// minority returns the nodes that are cut off.
func (c *cluster) minority() []*node { return c.filter(func(n *node) bool { return n.cutOff }) }

// majority returns the nodes that are not cut off.
func (c *cluster) majority() []*node { return c.filter(func(n *node) bool { return !n.cutOff }) }

// serving returns the nodes that receive requests.
func (c *cluster) serving() []*node { return c.filter(func(n *node) bool { return n.serving }) }

func (c *cluster) filter(keep func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return !keep(n) })
}
