//go:build long || race

package scenarios

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The usual options of a server and of a device.
var (
	serving = gossip.SyncConfig{Live: true, Client: true}
	live    = gossip.SyncConfig{Live: true}
)

// A node is a server or a device, with one map.
type node struct {
	*gossip.Node
	name     string
	data     model.Map[int]
	warnings logBuffer
}

// start starts a node, which the caller must close. A device has a nil network.
func start(t *testing.T, network *memnet.Network, cfg gossip.Config) *node {
	t.Helper()
	if network == nil {
		network = memnet.New(memnet.Config{})
	}
	endpoint, err := network.Join(cfg.Name)
	fixture.Must(t, err)

	n := &node{name: cfg.Name}
	cfg.Transport = endpoint
	cfg.Logger = slog.New(slog.NewTextHandler(&n.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	n.Node, err = gossip.Start(t.Context(), cfg)
	fixture.Must(t, err)
	fixture.Must(t, n.Attach("data", &n.data))
	return n
}

// startAll starts nodes that run until the test ends.
func startAll(t *testing.T, network *memnet.Network, cfg gossip.Config, names ...string) (all []*node) {
	t.Helper()
	for _, name := range names {
		cfg.Name = name
		n := start(t, network, cfg)
		t.Cleanup(func() { _ = n.Close() })
		fixture.Must(t, n.Synced(t.Context()))
		all = append(all, n)
	}
	return all
}

func startServers(t *testing.T, cfg gossip.Config) []*node {
	t.Helper()
	return startAll(t, memnet.New(memnet.Config{}), cfg, "a", "b", "c")
}

func (n *node) tombstones() (total int) {
	for _, s := range n.Status().Spaces {
		total += s.Tombstones
	}
	return total
}

// waitingTombstones is like tombstones, but omits those that the reserve keeps while a node is
// away.
func (n *node) waitingTombstones() (total int) {
	status := n.Status()
	for _, s := range status.Spaces {
		total += s.Tombstones
	}
	if len(status.Reserve.Nodes) > 0 {
		total -= status.Reserve.Tombstones
	}
	return total
}

// connect opens a stream. The result cuts it, and waits for both ends.
func connect(ctx context.Context, server, device *node, serverCfg, deviceCfg gossip.SyncConfig) (cut func()) {
	here, there := net.Pipe()
	var ends sync.WaitGroup
	ends.Go(func() { _ = server.Sync(ctx, here, serverCfg) })
	ends.Go(func() { _ = device.Sync(ctx, there, deviceCfg) })
	return func() {
		_ = there.Close()
		ends.Wait()
	}
}

// A logBuffer holds a node's log. It is safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
