//go:build long || race

package scenarios

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// opCluster is a cluster in which every node writes to an opLog.
type opCluster struct {
	net   *memnet.Network
	nodes []*fixture.Node
	logs  []*opLog
}

func startOpCluster(t *testing.T, writers int, opts ...fixture.Option) *opCluster {
	t.Helper()
	c := &opCluster{net: memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})}
	for i := range writers {
		n := fixture.Start(t, c.net, fmt.Sprint("n", i), opts...)
		c.nodes = append(c.nodes, n)
		c.logs = append(c.logs, attachOpLog(t, n.Node))
	}
	for _, n := range c.nodes {
		must(t, n.Synced(t.Context()))
	}
	return c
}

// join starts another node, and waits until it has the cluster's updates.
func (c *opCluster) join(t *testing.T, opts ...fixture.Option) *fixture.Node {
	t.Helper()
	n := fixture.Start(t, c.net, "new", opts...)
	must(t, n.Synced(t.Context()))
	return n
}

// A newly attached model receives each stored update after its dependencies.
func TestDepsOnAttach(t *testing.T) {
	const count = 30
	for name, open := range map[string]func(*testing.T, *opCluster) *gossip.Node{
		"late": func(t *testing.T, c *opCluster) *gossip.Node { return c.join(t).Node },
		"restart": func(t *testing.T, c *opCluster) *gossip.Node {
			dir := fixture.Dir(t.TempDir())
			must(t, c.join(t, dir).Close())
			return fixture.StartAlone(t, "new", dir).Node
		},
		"restore": func(t *testing.T, c *opCluster) *gossip.Node {
			cfg := gossip.Config{Name: "new", Dir: t.TempDir()}
			must(t, gossip.Restore(t.Context(), cfg, bytes.NewReader(fixture.Backup(t, c.nodes[0]))))
			return fixture.StartAlone(t, cfg.Name, fixture.Dir(cfg.Dir)).Node
		},
		"backup": func(t *testing.T, c *opCluster) *gossip.Node {
			n, err := gossip.OpenBackup(t.Context(), bytes.NewReader(fixture.Backup(t, c.nodes[0])))
			must(t, err)
			t.Cleanup(func() { must(t, n.Close()) })
			return n
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startOpCluster(t, 3)
				writeInTurns(t, c.logs, count, 10, onLast)
				c.logs[0].wantInOrder(t, count)
				attachOpLog(t, open(t, c)).wantInOrder(t, count)
			})
		})
	}
}

// The members of a group get updates after their dependencies, whenever they attach their models.
func TestDepsInGroup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const count = 60
		c := startOpCluster(t, 4)
		join := func(i int) *gossip.Node {
			host, err := group.Open(t.Context(), c.nodes[i].Node, "")
			must(t, err)
			g, err := host.Join(t.Context(), "g", group.Config{})
			must(t, err)
			return g.Node
		}
		joinSynced := func(i int) *opLog {
			n := join(i)
			must(t, n.Synced(t.Context()))
			return attachOpLog(t, n)
		}

		writeInTurns(t, []*opLog{joinSynced(0), joinSynced(1)}, count, 2000, onHeads)
		attachOpLog(t, join(2)).wantInOrder(t, count)
		joinSynced(3).wantInOrder(t, count)
	})
}

// The operations that a catch-up fetches. Together they exceed its window.
const opCount, opSize = 120, 4000

func wantAtMostTwice(t *testing.T, received *atomic.Int64, count int) {
	t.Helper()
	if got, values := received.Load(), int64(count*opSize); got > 2*values {
		t.Errorf("received %d bytes for %d bytes of values, want at most twice as many", got, values)
	}
}

func TestDepsInCatchUp(t *testing.T) {
	// The new node then accepts the updates only from the snapshot of a resync.
	collectDelete := func(t *testing.T, c *opCluster) {
		for _, n := range c.nodes {
			must(t, n.Map.Set(t.Context(), n.Name, "v"), n.Map.Delete(t.Context(), n.Name))
		}
		time.Sleep(3 * time.Minute)
	}
	retireWriters := func(t *testing.T, c *opCluster) {
		for _, n := range c.nodes[1:] {
			must(t, n.Leave(t.Context()))
		}
	}
	inZone := func(zone string) fixture.Option { return func(c *gossip.Config) { c.Zone = zone } }

	for _, tt := range []struct {
		name          string
		writers       int
		rule          depsRule
		before        func(*testing.T, *opCluster)
		meanwhile     int // the operations that are written during the catch-up
		zone, newZone string
	}{
		{name: "chain", writers: 2, rule: onLast},
		{name: "many writers", writers: 6, rule: onHeads},
		{name: "sparse", writers: 3, rule: onLastRarely},
		{name: "writes continue", writers: 3, rule: onHeads, meanwhile: 60},
		{name: "zones", writers: 3, rule: onHeads, zone: "a", newZone: "b"},
		{name: "resync", writers: 3, rule: onHeads, before: collectDelete},
		{name: "retired writers", writers: 3, rule: onHeads, before: retireWriters},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startOpCluster(t, tt.writers, inZone(tt.zone))
				writeInTurns(t, c.logs, opCount, opSize, tt.rule)
				if tt.before != nil {
					tt.before(t, c)
				}

				var received atomic.Int64
				c.net.Tap(func(_, to string, _ transport.Channel, msg []byte) {
					if to == "new" {
						received.Add(int64(len(msg)))
					}
				})
				c.net.SetBandwidth("new", 10_000_000)
				l := attachOpLog(t, fixture.Start(t, c.net, "new", inZone(tt.newZone)).Node)
				writeInTurns(t, c.logs, tt.meanwhile, opSize, tt.rule)

				l.wantInOrder(t, opCount+tt.meanwhile)
				wantAtMostTwice(t, &received, opCount+tt.meanwhile)
			})
		})
	}
}

// readMeter counts the bytes that are read from a connection.
type readMeter struct {
	net.Conn
	bytes atomic.Int64
}

func (m *readMeter) Read(p []byte) (int, error) {
	n, err := m.Conn.Read(p)
	m.bytes.Add(int64(n))
	return n, err
}

// syncOnce syncs a device with a server, and returns the number of bytes that the device received.
func syncOnce(t *testing.T, device, server *fixture.Node, cfg gossip.SyncConfig) *atomic.Int64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	here, there := net.Pipe()
	meter := &readMeter{Conn: here}
	served := make(chan error, 1)
	go func() { served <- server.Sync(ctx, there, gossip.SyncConfig{}) }()
	must(t, device.Sync(ctx, meter, cfg))
	must(t, <-served, here.Close())
	return &meter.bytes
}

func TestDepsInStream(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startOpCluster(t, 3)
		writeInTurns(t, c.logs, opCount, opSize, onHeads)
		c.logs[0].wantInOrder(t, opCount)
		device := fixture.StartAlone(t, "device")
		l := attachOpLog(t, device.Node)

		received := syncOnce(t, device, c.nodes[0], gossip.SyncConfig{})
		l.wantInOrder(t, opCount)
		wantAtMostTwice(t, received, opCount)
	})
}

// A device has missed one writer's delete, so it refuses that writer's updates until it resyncs.
// By then, the other writers' updates are held because they depend on the refused ones. The resync
// must still fetch the whole chain, instead of starting over at each dependency.
func TestDepsHeldBeforeResync(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const size = 200 // small enough that all operations are sent without a catch-up
		readOnly := gossip.SyncConfig{ReadOnly: true}
		c := startOpCluster(t, 3)
		server := c.nodes[0]
		device := fixture.StartAlone(t, "device")
		l := attachOpLog(t, device.Node)
		must(t, server.Map.Set(t.Context(), "k", "v"))
		syncOnce(t, device, server, readOnly)

		must(t, server.Map.Delete(t.Context(), "k"))
		writeInTurns(t, c.logs, opCount, size, onLast)
		time.Sleep(3 * time.Minute) // the tombstone is collected

		received := syncOnce(t, device, server, readOnly).Load()
		l.wantInOrder(t, opCount)
		if device.Map.Len() > 0 {
			t.Error("the device still shows the deleted key")
		}

		// Operations that were refused or held are sent again, but not once per dependency.
		const maxCopies = 6
		if received > maxCopies*opCount*size {
			t.Errorf("received %d bytes for %d bytes of values", received, opCount*size)
		}
	})
}
