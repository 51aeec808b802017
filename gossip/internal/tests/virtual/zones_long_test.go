//go:build long

package virtual

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// Confirm, the initial sync, healing, collection, and leaving involve members in other zones, to
// which most nodes have no link.
func TestLifecycleAcrossZones(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const size = 13
		net := newRegions(size)
		var nodes []*fixture.Node
		for i := range size - 1 {
			nodes = append(nodes, startRegional(t, net, i))
		}
		time.Sleep(10 * time.Second)
		within := func(limit time.Duration, what string, do func(context.Context) error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			if err := do(ctx); err != nil {
				t.Fatalf("%s within %v: %v", what, limit, err)
			}
		}
		for _, n := range nodes {
			n.Set(t, n.Name, "v")
			within(time.Second, n.Name+" confirms a write", func(ctx context.Context) error { return n.Confirm(ctx, gossip.All) })
		}

		late := startRegional(t, net, size-1)
		within(3*time.Second, "a new node syncs", late.Synced)
		if got := late.Map.Len(); got != size-1 {
			t.Errorf("the new node has %d keys, want %d", got, size-1)
		}
		nodes = append(nodes, late)

		net.Partition([]string{"c0", "c1", "c2", "c3"})
		time.Sleep(10 * time.Second)
		nodes[0].Set(t, "outside", "v")
		nodes[2].Set(t, "inside", "v")
		time.Sleep(10 * time.Second)
		net.Heal()
		fixture.Eventually(t, time.Second, "the partition heals", fixture.HaveLen(size+1, nodes...))

		nodes[1].Delete(t, "outside", "inside")
		fixture.Eventually(t, time.Second, "the deletes spread", fixture.HaveLen(size-1, nodes...))
		fixture.Eventually(t, time.Minute, "the tombstones are collected", fixture.All(nodes, func(n *fixture.Node) bool {
			return !slices.ContainsFunc(n.Status().Spaces, func(s engine.SpaceStatus) bool { return s.Tombstones > 0 })
		}))

		// A whole zone leaves, including its bridges.
		var rest []*fixture.Node
		for _, n := range nodes {
			if n.Name[0] != 'b' {
				rest = append(rest, n)
				continue
			}
			n.Set(t, "last of "+n.Name, "v")
			within(2*time.Second, n.Name+" leaves", n.Leave)
		}
		// Leave waits for only one receiver. If a bridge leaves before it has forwarded a write, rounds must deliver it.
		fixture.Eventually(t, 10*time.Second, "the last writes spread", fixture.HaveLen(size+3, rest...))
	})
}
