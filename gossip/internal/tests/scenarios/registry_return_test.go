//go:build long || race

package scenarios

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

// startUnsynced starts a node, and does not wait until it is synced.
func startUnsynced(t *testing.T, network *memnet.Network, name string) *gossip.Node {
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

// Once a call that promises a live member's writes has returned, that member's presence values are visible.
func TestCallsShowReturningMember(t *testing.T) {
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
						b := startUnsynced(t, c.Network, "b")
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

func TestSyncedShowsReturningMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a")
		must(t, attach(t, c.Node("a")).role.Set(t.Context(), "v"))
		c.Network.SetFaults(memnet.Faults{Loss: 1, Streams: true})
		b := startUnsynced(t, c.Network, "b")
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

// A delete that is later freed by the majority must still reach a reader as the owner's delete. Otherwise, the reader would
// keep showing the value, and wait for the owner to restore it.
func TestOwnerRepeatsFreedDelete(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx := t.Context()
		withMetadata := func(name string) gossip.Config { return gossip.Config{Metadata: []byte(name)} }
		c := gossiptest.StartWith(t, withMetadata, "a", "b", "c", "owner")
		attach(t, c.Node("a"))
		stored := gossip.Config{Name: "reader", Dir: t.TempDir()}
		owner := c.Node("owner")
		own, _ := register(t, owner, c.JoinWith(stored))
		c.Agree()
		c.Partition([]string{"owner"})
		time.Sleep(time.Minute)
		must(t, own.role.Delete(ctx), own.services.Delete(ctx, "web"), owner.SetMetadata(ctx, nil))
		time.Sleep(8 * time.Minute)
		must(t, c.Node("reader").Close()) // its failure keeps the tombstones that free the values from being collected
		time.Sleep(3 * time.Minute)
		c.Heal()
		time.Sleep(5 * time.Second)

		c.Network.SetFaults(memnet.Faults{MinDelay: 20 * time.Millisecond}) // so that the reader attaches before it catches up
		endpoint, err := c.Network.Join("reader")
		must(t, err)
		stored.Transport = endpoint
		reader, err := gossip.Start(ctx, stored)
		must(t, err)
		defer reader.Close()
		seen := attach(t, reader)
		must(t, reader.Synced(ctx), reader.Await(ctx, owner.Token()))
		if seen.role.Len() != 0 || seen.services.Len() != 0 {
			t.Errorf("the reader shows %d roles and %d services, want none", seen.role.Len(), seen.services.Len())
		}
		if got := memberOf(reader, "owner").Metadata; got != nil {
			t.Errorf("the reader shows the metadata %q, want none", got)
		}
	})
}

func memberOf(n *gossip.Node, name string) gossip.Member {
	for _, m := range n.Members() {
		if m.Name == name {
			return m
		}
	}
	return gossip.Member{}
}
