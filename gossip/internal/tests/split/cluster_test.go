//go:build long

package split

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	removeAfter  = 30 * time.Second
	excludeAfter = time.Minute
	settleTime   = 3 * time.Minute // enough to exclude the other side, clean up after it, and collect
)

func TestMain(m *testing.M) {
	fixture.SkipSyncs()
	fixture.Main(m)
}

// A cluster is a set of nodes, each of which belongs to one side of the partition.
type cluster struct {
	t       *testing.T
	net     *memnet.Network
	dir     string
	stored  bool       // nodes and groups have directories
	sides   [][]*node  // the running nodes
	names   [][]string // all names that each side has used
	isSplit bool

	// hasReserve turns the reserve of tombstones on. Without it, both sides drop all of theirs,
	// which makes the merge harder.
	hasReserve bool
}

// A node is a process with every kind of data.
type node struct {
	*gossip.Node
	name  string
	side  int
	host  *group.Host
	group *group.Group
	blobs *blob.Store
	bags  map[string]bag // by kind

	hits     model.Counter
	log      model.Log[string]
	presence model.Presence[string]
	services model.PresenceMap[string]
}

func newCluster(t *testing.T, stored bool, sizes ...int) *cluster {
	return (&cluster{t: t, stored: stored}).startSides(sizes...)
}

// startSides starts the first nodes of each side, and returns c.
func (c *cluster) startSides(sizes ...int) *cluster {
	c.net = memnet.New(memnet.Config{RemoveAfter: removeAfter})
	c.dir = c.t.TempDir()
	c.sides = make([][]*node, len(sizes))
	c.names = make([][]string, len(sizes))

	for side, size := range sizes {
		for range size {
			c.add(side)
		}
	}
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	fixture.Must(c.t, err)
}

// ctx returns the context for one step.
func (c *cluster) ctx() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), settleTime)
	c.t.Cleanup(cancel)
	return ctx
}

func (c *cluster) nodes() []*node { return slices.Concat(c.sides...) }

// add starts a node with a new name.
func (c *cluster) add(side int) *node {
	name := fmt.Sprintf("%c%d", 'a'+side, len(c.names[side]))
	c.names[side] = append(c.names[side], name)
	if c.isSplit {
		c.split()
	}
	return c.start(side, name)
}

func (c *cluster) start(side int, name string) *node {
	time.Sleep(time.Second)
	ctx := c.ctx()
	n := &node{name: name, side: side}
	n.Node = fixture.StartBare(c.t, c.net, name, func(cfg *gossip.Config) {
		cfg.RemoveAfter = removeAfter
		cfg.ExcludeAfter = excludeAfter
		cfg.Tags = map[string]string{"name": name}
		cfg.Metadata = []byte(name)
		if c.stored {
			cfg.Dir = filepath.Join(c.dir, name, "node")
		}
		c.setReserve(cfg)
	}).Node
	c.must(n.Synced(ctx))

	var err error
	n.host, err = group.OpenWith(ctx, n.Node, group.HostConfig{Dir: filepath.Join(c.dir, name, "groups"), RemoveAfter: removeAfter})
	c.must(err)
	groupConfig := group.Config{Stored: c.stored}
	c.setReserve(&groupConfig.Node)
	n.group, err = n.host.Join(ctx, "g", groupConfig)
	c.must(err)
	n.blobs, err = blob.Open(ctx, n.Node, blob.Config{Dir: filepath.Join(c.dir, name, "blobs"), KeepUnpinned: removeAfter})
	c.must(err)
	c.t.Cleanup(n.close)
	c.must(n.group.Synced(ctx))

	c.must(n.attachBags())
	c.must(n.Attach("hits", &n.hits))
	c.must(n.Attach("log", &n.log))
	c.must(n.Attach("presence", &n.presence))
	c.must(n.Attach("services", &n.services))
	c.must(n.presence.Set(ctx, name))
	c.must(n.services.Set(ctx, "web", name))
	c.must(n.SetReady(ctx, true))
	c.sides[side] = append(c.sides[side], n)
	time.Sleep(time.Second)
	return n
}

func (c *cluster) setReserve(cfg *gossip.Config) {
	if !c.hasReserve {
		fixture.NoReserve(cfg)
	}
}

func (n *node) close() {
	fixture.Crash(n.Node)
	n.host.Close()
	n.blobs.Close()
}

// stop stops a node without telling the others.
func (c *cluster) stop(n *node) {
	n.close()
	c.sides[n.side] = slices.DeleteFunc(c.sides[n.side], func(other *node) bool { return other == n })
}

func (c *cluster) split() {
	c.isSplit = true
	c.net.Partition(c.names...)
}

// heal ends the partition, and checks that the nodes converge and collect.
func (c *cluster) heal() {
	c.t.Helper()
	c.isSplit = false
	c.net.Heal()
	c.settle()
	first := c.sides[0][0]
	for _, n := range c.nodes() {
		got := fmt.Sprint(n.Status().Spaces, n.group.Status().Spaces)
		want := fmt.Sprint(first.Status().Spaces, first.group.Status().Spaces)
		if got != want {
			c.t.Errorf("the spaces differ:\n%s has %s\n%s has %s", n.name, got, first.name, want)
		}
	}
}

// settle waits, and checks that all nodes and groups are clean and have collected their tombstones.
func (c *cluster) settle() {
	c.t.Helper()
	time.Sleep(settleTime)
	for deadline := time.Now().Add(settleTime); c.checkCollected() != nil && time.Now().Before(deadline); {
		time.Sleep(10 * time.Second)
	}
	c.must(c.checkCollected())
}

func (c *cluster) checkCollected() error {
	for _, n := range c.nodes() {
		for _, s := range []gossip.Status{n.Status(), n.group.Status()} {
			if !s.Clean || !s.Oldest.IsZero() {
				return fmt.Errorf("%s in %s: Clean = %t, Waiting = %q; want a clean node without tombstones", n.name, s.Cluster, s.Clean, s.Waiting)
			}
		}
	}
	return nil
}
