package shapes

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
)

// anyPort is the address of a node that takes any free port.
const anyPort = "127.0.0.1:0"

// A node is a running node with the collection of a shape.
type node struct {
	*gossip.Node              // has the data
	parent       *gossip.Node // has the address; differs from Node only if the data is in a group
	data         collection

	watchers     sync.WaitGroup
	stopWatchers context.CancelFunc
	closed       bool
}

// start starts a node with cfg, to which it adds the shape's settings and a loopback address. It
// does not wait for the node to catch up.
func start(ctx context.Context, s shape, cfg gossip.Config) (*node, error) {
	if cfg.Transport == nil {
		cfg.Bind = anyPort
	}
	if s.configure != nil {
		s.configure(&cfg)
	}
	if s.inGroup {
		return startInGroup(ctx, s, cfg)
	}

	g, err := gossip.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return attach(ctx, s, g, g)
}

// startInGroup is like start, but applies the settings for storage and collection to a group.
func startInGroup(ctx context.Context, s shape, cfg gossip.Config) (*node, error) {
	parent, err := gossip.Start(ctx, gossip.Config{Name: cfg.Name, Bind: cfg.Bind, Join: cfg.Join})
	if err != nil {
		return nil, err
	}
	host, err := group.Open(ctx, parent, cfg.Dir)
	if err != nil {
		return nil, errors.Join(err, parent.Close())
	}

	g, err := host.Join(ctx, "group", group.Config{
		Stored: cfg.Dir != "",
		Node:   gossip.Config{Sync: cfg.Sync, ReportInterval: cfg.ReportInterval},
	})
	if err != nil {
		return nil, errors.Join(err, parent.Close())
	}
	return attach(ctx, s, g.Node, parent)
}

// openBackup returns a node with the contents of a backup.
func openBackup(ctx context.Context, s shape, from io.Reader) (*node, error) {
	g, err := gossip.OpenBackup(ctx, from)
	if err != nil {
		return nil, err
	}
	return attach(ctx, s, g, g)
}

// attach attaches the shape's collection to g. If that fails, it closes the parent.
func attach(ctx context.Context, s shape, g, parent *gossip.Node) (n *node, err error) {
	n = &node{Node: g, parent: parent}
	ctx, n.stopWatchers = context.WithCancel(ctx)
	if n.data, err = s.attach(ctx, n); err != nil {
		return nil, errors.Join(err, n.close())
	}
	return n, nil
}

// seeds returns the value of Config.Join for a node that joins n.
func (n *node) seeds() []string { return []string{n.parent.Status().Addr} }

// close stops the node. It does nothing if n is nil or already closed.
func (n *node) close() error {
	if n == nil || n.closed {
		return nil
	}

	n.closed = true
	n.stopWatchers()
	n.watchers.Wait()
	return cluster.Discard(n.parent)
}

// stream syncs two nodes over a pipe.
func stream(ctx context.Context, a, b *node, aConfig, bConfig gossip.SyncConfig) error {
	aEnd, bEnd := net.Pipe()
	defer aEnd.Close()
	defer bEnd.Close()

	aDone := make(chan error)
	go func() { aDone <- a.Sync(ctx, aEnd, aConfig) }()
	err := b.Sync(ctx, bEnd, bConfig)
	return errors.Join(err, <-aDone)
}
