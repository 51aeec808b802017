package registry

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A joiner is a transport whose Join succeeds at once.
type joiner struct{ *memnet.Endpoint }

func (joiner) Join(context.Context, ...string) (int, error) { return 1, nil }

// start starts a node, and does not wait until it is synced.
func start(t *testing.T, network *memnet.Network, name string) *gossip.Node {
	endpoint, err := network.Join(name)
	must(t, err)
	n, err := gossip.Start(t.Context(), gossip.Config{Name: name, Transport: joiner{endpoint}, JoinTimeout: time.Minute})
	must(t, err)
	t.Cleanup(func() { must(t, n.Close()) })
	return n
}

// awaitListed waits until n has the given number of live peers.
func awaitListed(n *gossip.Node, peers int) {
	for n.Status().Peers != peers {
		time.Sleep(time.Millisecond) // virtual time
	}
	time.Sleep(2 * time.Millisecond) // the node applies membership changes in batches
}

// A call that promises a live member's writes also waits until that member's presence values are visible again.
func TestCallsWaitForReturningMember(t *testing.T) {
	calls := map[string]func(ctx context.Context, owner, reader *gossip.Node) error{
		"Await":   func(ctx context.Context, owner, reader *gossip.Node) error { return reader.Await(ctx, owner.Token()) },
		"Confirm": func(ctx context.Context, owner, _ *gossip.Node) error { return owner.Confirm(ctx, 3) },
		"Join": func(ctx context.Context, _, reader *gossip.Node) error {
			_, err := reader.Join(ctx, "a")
			return err
		},
		"Sync": func(ctx context.Context, owner, reader *gossip.Node) error {
			near, far := net.Pipe()
			done := make(chan error, 1)
			go func() { done <- owner.Sync(ctx, far, gossip.SyncConfig{}) }()
			return errors.Join(reader.Sync(ctx, near, gossip.SyncConfig{}), <-done)
		},
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			for _, delay := range []time.Duration{0, 3 * time.Millisecond, 20 * time.Millisecond} {
				for _, writes := range []bool{false, true} {
					bubble.Test(t, func(t *testing.T) {
						c := gossiptest.Start(t, "a", "c")
						b := start(t, c.Network, "b")
						must(t, b.Synced(t.Context()))
						own, seen := register(t, c.Node("a"), b)
						c.Network.Partition([]string{"a"})
						awaitListed(b, 1)
						awaitListed(c.Node("a"), 0)
						if writes {
							must(t, own.services.Set(t.Context(), "db", "v"))
						}
						c.Network.SetFaults(memnet.Faults{MinDelay: delay})
						c.Network.Heal()
						awaitListed(b, 2)
						must(t, call(t.Context(), c.Node("a"), b))
						if seen.count() != own.count() {
							t.Errorf("delay %v, writes %v: b shows %d values, want %d", delay, writes, seen.count(), own.count())
						}
					})
				}
			}
		})
	}
}

func TestSyncedWaitsForReturningMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a")
		must(t, attach(t, c.Node("a")).role.Set(t.Context(), "v"))
		c.Network.SetFaults(memnet.Faults{Loss: 1, Streams: true})
		b := start(t, c.Network, "b")
		seen := attach(t, b)
		awaitListed(b, 1)
		c.Network.Partition([]string{"a"})
		awaitListed(b, 0)
		if b.Status().Synced {
			t.Fatal("b is synced before a has returned")
		}
		c.Network.SetFaults(memnet.Faults{})
		c.Network.Heal()
		must(t, b.Synced(t.Context()))
		if seen.count() != 1 {
			t.Errorf("b shows %d values, want 1", seen.count())
		}
	})
}
