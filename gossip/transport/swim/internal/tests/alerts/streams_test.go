//go:build system

package alerts

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// stream calls Sync on two nodes, and returns when both calls have.
func stream(ctx context.Context, a *process, ofA gossip.SyncConfig, b *process, ofB gossip.SyncConfig) error {
	near, far := net.Pipe()
	result := make(chan error)
	go func() {
		defer far.Close()
		result <- b.node.Sync(ctx, far, ofB)
	}()

	err := a.node.Sync(ctx, near, ofA)
	near.Close()
	return errors.Join(err, <-result)
}

// newDevice starts a node with the default settings, which Prometheus does not scrape.
func (w *world) newDevice(name string) *process {
	return w.memnetCluster("", defaults, name).process(name)
}

// visit syncs a device with a server once.
func (p *process) visit(ctx context.Context, server *process) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	return stream(ctx, p, gossip.SyncConfig{}, server, gossip.SyncConfig{Client: true})
}

// newClient starts a device that has written a key, has synced with a server, and is offline.
func (c *cluster) newClient(name, server string) *process {
	w := c.world
	w.t.Helper()
	device := w.newDevice(name)
	w.must(device.data.Set(w.ctx, name, "hello"))
	w.must(device.visit(w.ctx, c.process(server)))
	return device
}

// follow gives each of the named members a stream from an upstream node.
func (c *cluster) follow(upstream *process, names ...string) {
	c.data = upstream.cluster.data
	for _, name := range names {
		p := c.process(name)
		c.world.every(time.Second, func(ctx context.Context) {
			stream(ctx, p, gossip.SyncConfig{Live: true, ReadOnly: true}, upstream, gossip.SyncConfig{Live: true})
		})
	}
}
