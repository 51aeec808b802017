package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// A node whose seeds do not answer runs alone. Its status and metrics list the failed seeds until
// another node joins it.
func TestFailedSeeds(t *testing.T) {
	t.Parallel()
	seed, registry := vacantAddr(t), prometheus.NewRegistry()
	a := fixture.Listen(t, "a", encrypted, fixture.Seeds(seed), fixture.Metrics(registry))
	testutil.Eventually(t, "an attempt to join has failed", func() bool { return len(a.Status().FailedSeeds) == 1 })
	if f := a.Status().FailedSeeds[0]; f.Seed != seed || !strings.Contains(f.Cause, "refused") {
		t.Errorf("FailedSeeds[0] = %+v, want a refused connection to %s", f, seed)
	}
	if n := fixture.Sum(t, registry, "scuttlebutt_failed_seeds"); n != 1 {
		t.Errorf("scuttlebutt_failed_seeds = %v, want 1", n)
	}

	fixture.Listen(t, "b", encrypted, fixture.Join(a))
	testutil.Eventually(t, "a has a peer", func() bool { return a.Status().Peers == 1 })
	if n := fixture.Sum(t, registry, "scuttlebutt_failed_seeds"); n != 0 || len(a.Status().FailedSeeds) > 0 {
		t.Errorf("with a peer: scuttlebutt_failed_seeds = %v, FailedSeeds = %v; want none", n, a.Status().FailedSeeds)
	}
}

// During a partition, each side considers the other failed and keeps working. After it heals, the
// members find each other again and converge.
func TestPartition(t *testing.T) {
	t.Parallel()
	var sides atomic.Pointer[map[string]int] // by address; nil while there is no partition
	c := startCluster(t, 4, func(cfg *swim.Config) {
		cfg.ProbeInterval, cfg.ProbeTimeout, cfg.SuspicionMult = 200*time.Millisecond, 100*time.Millisecond, 3
		cfg.RedialInterval = 200 * time.Millisecond
		cfg.Cut = func(from, to string, _ transport.Channel) bool {
			side := sides.Load()
			return side != nil && (*side)[from] != (*side)[to]
		}
	})
	c.converge()
	side := map[string]int{}
	for i, n := range c.nodes {
		side[n.Addr()] = i % 2
	}
	// seeOtherSide returns the condition that each node sees its own side alive, and the other in a state.
	seeOtherSide := func(state transport.State) func() bool {
		return fixture.All(c.nodes, func(n *fixture.Node) bool {
			return !slices.ContainsFunc(n.Members(), func(m gossip.Member) bool {
				if side[m.Addr] == side[n.Addr()] {
					return m.State != transport.Alive
				}
				return m.State != state
			})
		})
	}
	state := func(i int) engine.SpaceStatus { return c.nodes[i].Status().Spaces[0] }

	sides.Store(&side)
	testutil.Eventually(t, "each side considers the other failed", seeOtherSide(transport.Failed))
	for i, n := range c.nodes {
		n.Set(t, fmt.Sprint("side", i%2), "by "+n.Name)
	}
	c.written += 2
	testutil.Eventually(t, "each side agrees", func() bool { return state(0) == state(2) && state(1) == state(3) })
	for i, n := range c.nodes {
		if _, ok := n.Map.Get(fmt.Sprint("side", 1-i%2)); ok {
			t.Errorf("%s has a write from the other side", n.Name)
		}
	}

	sides.Store(nil)
	start := time.Now()
	testutil.Eventually(t, "all members are alive again", seeOtherSide(transport.Alive))
	t.Logf("all members are alive %v after the partition healed", time.Since(start).Round(time.Millisecond))
	c.converge()
	testutil.Eventually(t, "all nodes are clean and equal", fixture.All(c.nodes, func(n *fixture.Node) bool {
		s := n.Status()
		return s.Clean && s.Spaces[0] == state(0)
	}))
}

// Two nodes that leave at the same moment do not wait for each other's transport. With a leave
// timeout of an hour, a node that waited would not return. TestLeaveTogether checks the handoff that
// comes before.
func TestLeaveTogetherOnSockets(t *testing.T) {
	t.Parallel()
	for range 5 {
		c := startCluster(t, 2, func(cfg *swim.Config) { cfg.LeaveTimeout = time.Hour })
		for _, n := range c.nodes {
			n.Set(t, "last", "words")
		}
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		var wg sync.WaitGroup
		for _, n := range c.nodes {
			wg.Go(func() {
				// On a slow machine the handoff may time out.
				if err := n.Leave(ctx); ctx.Err() != nil || err != nil && !errors.Is(err, gossip.ErrNotHandedOver) {
					t.Errorf("%s: Leave = %v with context error %v, want it to return in time", n.Name, err, ctx.Err())
				}
			})
		}
		wg.Wait()
		cancel()
		if t.Failed() {
			return
		}
	}
}

// Leave reports a failed handoff if the node's seeds are up but have rejected it.
func TestLeaveWithoutCluster(t *testing.T) {
	t.Parallel()
	other := fixture.Listen(t, "a", encrypted, func(c *gossip.Config) { c.Cluster = "other" })
	n := fixture.Listen(t, "b", encrypted, fixture.Join(other))
	n.Set(t, "k", "v")
	testutil.Eventually(t, "b has tried its seed", func() bool { return len(n.Status().FailedSeeds) > 0 })
	if err := n.Leave(t.Context()); !errors.Is(err, gossip.ErrNotHandedOver) {
		t.Errorf("Leave = %v, want ErrNotHandedOver", err)
	}
}

// If nodes get a new key without a phase in which they accept both, the last node is cut off from a
// running cluster. Leave must not drop its data silently.
func TestLeaveBehindAnotherKey(t *testing.T) {
	t.Parallel()
	b := fixture.Listen(t, "b", encrypted)
	addr := b.Addr()
	a := fixture.Listen(t, "a", encrypted, fixture.Join(b))
	a.Set(t, "k", "v")
	fixture.Must(t, b.Leave(t.Context()))
	fixture.Listen(t, "b", fixture.Bind(addr), func(c *gossip.Config) { c.Keys = [][]byte{make([]byte, 32)} })
	testutil.Eventually(t, "a has found that b has another key", func() bool {
		failed := a.Status().FailedSeeds
		return len(failed) == 1 && failed[0].Foreign
	})
	if err := a.Leave(t.Context()); !errors.Is(err, gossip.ErrNotHandedOver) {
		t.Errorf("Leave = %v, want ErrNotHandedOver", err)
	}
}

// The last node of a cluster that shuts down leaves without an error.
func TestLastNodeLeaves(t *testing.T) {
	t.Parallel()
	b := fixture.Listen(t, "b", encrypted)
	a := fixture.Listen(t, "a", encrypted, fixture.Join(b))
	a.Set(t, "k", "v")
	fixture.Must(t, b.Leave(t.Context()))
	testutil.Eventually(t, "a has tried its seed", func() bool { return len(a.Status().FailedSeeds) == 1 })
	if err := a.Leave(t.Context()); err != nil {
		t.Errorf("Leave = %v, want nil", err)
	}
}
