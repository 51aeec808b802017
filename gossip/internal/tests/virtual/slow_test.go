//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// In these tests, transfers and repairs outlast every timeout.

const sparseKeys = 8000

func setSparseKeys(t *testing.T, p *fixture.Node) {
	t.Helper()
	for i := range sparseKeys {
		p.Set(t, fmt.Sprint(i), "v")
	}
}

// deleteSparsely deletes groups of four keys that are far apart, so that a resync must list a range
// for each. It returns once the tombstones are collected.
func deleteSparsely(t *testing.T, p *fixture.Node) {
	t.Helper()
	for i := 0; i < sparseKeys; i += 600 {
		for j := range 4 {
			p.Delete(t, fmt.Sprint(i+j))
		}
	}
	fixture.Eventually(t, time.Hour, "the tombstones are collected", func() bool { return tombstones(p) == 0 })
}

func TestSyncedWaitsForSlowResync(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dir := memnet.New(memnet.Config{}), fixture.Dir(t.TempDir())
		a, b := fixture.Start(t, net, "a", fixture.NoReserve), fixture.Start(t, net, "b", dir)
		setSparseKeys(t, a)
		fixture.Eventually(t, time.Minute, "b has the keys", fixture.Agree(a, b))
		fixture.Must(t, b.Leave(t.Context()))
		deleteSparsely(t, a)

		net.SetFaults(memnet.Faults{MinDelay: 300 * time.Millisecond})
		net.SetBandwidth("b", 64_000)
		began := time.Now()
		b = fixture.Start(t, net, "b", dir)
		fixture.Must(t, b.Synced(within(t, time.Hour)))
		if got, want := b.Map.Len(), a.Map.Len(); got != want {
			t.Errorf("Synced returned after %v with %d keys, want %d", time.Since(began), got, want)
		}
	})
}

func TestSyncWaitsForSlowResync(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, _ := fixture.Start(t, net, "a", collectSoon, fixture.NoReserve), fixture.Start(t, net, "b", collectSoon, fixture.NoReserve)
		edge := fixture.StartAlone(t, "edge", collectSoon, fixture.NoReserve)
		setSparseKeys(t, a)
		errs, _ := syncBoth(t.Context(), a, edge, gossip.SyncConfig{})
		awaitSync(t, errs)
		deleteSparsely(t, a)

		errs, _ = connect(t.Context(), a, gossip.SyncConfig{}, edge, gossip.SyncConfig{}, 2000)
		fixture.Must(t, errors.Join(<-errs, <-errs))
		if got, want := edge.Map.Len(), a.Map.Len(); got != want {
			t.Errorf("Sync returned nil with %d keys, want %d", got, want)
		}
	})
}

// A node that leaves while it fetches the data has nothing that its source lacks.
func TestLeaveDuringCatchUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(100 * time.Millisecond)
		startWithBulk(t, net, "a")
		b := fixture.Start(t, net, "b", smallWindow)
		fixture.Eventually(t, time.Minute, "b has some keys", func() bool { return b.Map.Len() > 10 })
		if err := b.Leave(t.Context()); err != nil {
			t.Errorf("Leave = %v, want nil", err)
		}
	})
}

// A replaceable is a transport that can lose its name to a newer process.
type replaceable struct {
	*memnet.Endpoint
	net *memnet.Network
}

func (replaceable) Err() error { return swim.ErrNameTaken }

func (r replaceable) Rename(_ context.Context, name string) (transport.Transport, error) {
	r.net.Heal()
	r.net.SetBandwidth(name, 200_000)
	return r.net.Join(name)
}

func TestReplacedNodeHandsOffSlowly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(10 * time.Millisecond)
		peer := fixture.Start(t, net, "peer")
		old := fixture.Start(t, net, "old", smallWindow, func(c *gossip.Config) {
			c.Transport = replaceable{c.Transport.(*memnet.Endpoint), net}
		})
		fixture.Must(t, old.Synced(t.Context()))
		net.Partition([]string{"old"})
		for i := range bulkKeys {
			old.Set(t, fmt.Sprint(i), strings.Repeat("v", 2000))
		}
		began := time.Now()
		net.Crash("old")
		<-old.Done()
		if took := time.Since(began); peer.Map.Len() != bulkKeys || took < 2*handoffTimeout {
			t.Errorf("the peer has %d of %d keys after %v, want all after more than %v", peer.Map.Len(), bulkKeys, took, 2*handoffTimeout)
		}
	})
}

// A seedless transport ends its wait for seeds in the background.
type seedless struct{ *memnet.Endpoint }

func (seedless) AwaitSeeds(context.Context) <-chan struct{} {
	over := make(chan struct{})
	time.AfterFunc(time.Millisecond, func() { close(over) })
	return over
}

// The seeds of a transport that the program has started count like those in Config.Join.
func TestSyncedWaitsForSeedsOfTransport(t *testing.T) {
	for want, wrap := range map[time.Duration]func(*memnet.Endpoint) transport.Transport{
		time.Minute:      func(e *memnet.Endpoint) transport.Transport { return missingSeed{e} },
		time.Millisecond: func(e *memnet.Endpoint) transport.Transport { return seedless{e} },
	} {
		bubble.Test(t, func(t *testing.T) {
			began := time.Now()
			a := fixture.Start(t, memnet.New(memnet.Config{}), "a", func(c *gossip.Config) {
				c.Transport = wrap(c.Transport.(*memnet.Endpoint))
				c.JoinTimeout = time.Minute
			})
			fixture.Must(t, a.Synced(t.Context()))
			if took := time.Since(began); took != want {
				t.Errorf("Synced returned after %v, want %v", took, want)
			}
		})
	}
}
