package gossip_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// These tests use real sockets and real time. Each node has a loopback address of its own, so it can
// restart on the same port, and its peers never reach another test's node after it has closed.

func start(t *testing.T, cfg gossip.Config) (*gossip.Node, *model.Map[string]) {
	t.Helper()
	cfg.Bind = cmp.Or(cfg.Bind, testutil.Loopback()+":0")
	if cfg.Keys == nil {
		cfg.Key = []byte("0123456789abcdef")
	}
	n, err := gossip.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	m := new(model.Map[string])
	if err := n.Attach("s", m); err != nil {
		t.Fatal(err)
	}
	return n, m
}

// This test is not parallel: Start and Leave have fixed timeouts, which a crowd of busy tests in the
// same process could make them miss.
func TestSockets(t *testing.T) {
	registry := prometheus.NewRegistry()
	a, am := start(t, gossip.Config{Name: "a", Metrics: registry})
	seeds := []string{a.Status().Addr}
	b, bm := start(t, gossip.Config{Name: "b", Join: seeds, Metrics: registry})

	twin, err := gossip.Start(t.Context(), gossip.Config{
		Name: "a", Bind: testutil.Loopback() + ":0", Join: seeds, Key: []byte("0123456789abcdef"),
	})
	if err == nil { // its first attempt to join has timed out, so it finds out later
		defer twin.Close()
		testutil.Eventually(t, "the second node of one name ends", func() bool { return twin.Err() != nil })
		err = twin.Err()
	}
	if !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("second node of one name: %v, want ErrNameTaken", err)
	}

	ctx := t.Context()
	large := strings.Repeat("v", 900<<10) // a stream's message
	if err := am.Set(ctx, "large", large); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		if err := am.Set(ctx, fmt.Sprint(i), "v"); err != nil {
			t.Fatal(err)
		}
	}
	testutil.Eventually(t, "b has all", func() bool { return bm.Len() == 101 })
	if v, _ := bm.Get("large"); v != large {
		t.Errorf("the large value has %d bytes, want %d", len(v), len(large))
	}
	if families, err := registry.Gather(); err != nil || len(families) < 20 {
		t.Errorf("%d metrics, %v", len(families), err)
	}
	if err := bm.Set(ctx, "last", "words"); err != nil {
		t.Fatal(err)
	}
	if err := b.Leave(ctx); err != nil {
		t.Error(err)
	}
	if v, _ := am.Get("last"); v != "words" {
		t.Error("Leave did not hand over the last write")
	}
	testutil.Eventually(t, "a knows that b left", func() bool {
		for _, m := range a.Members() {
			if m.Name == "b" {
				return m.State == transport.Left
			}
		}
		return true
	})
}

// Two nodes that leave at the same moment do not wait for each other's transport: with a leave
// timeout of an hour, a node that waited would not return. TestLeaveTogether checks the
// handover that comes before.
func TestLeaveTogetherOnSockets(t *testing.T) {
	t.Parallel()
	for range 5 {
		f := startFleet(t, 2, func(c *swim.Config) { c.LeaveTimeout = time.Hour })
		for _, m := range f.maps {
			if err := m.Set(t.Context(), "last", "words"); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		var wg sync.WaitGroup
		for i, n := range f.nodes {
			wg.Go(func() {
				// On a slow machine the handover may time out.
				if err := n.Leave(ctx); ctx.Err() != nil || err != nil && !errors.Is(err, gossip.ErrNotHandedOver) {
					t.Errorf("n%d: Leave: %v; its context: %v", i, err, ctx.Err())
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

// A restarted node is another replica: it gets back what it wrote before.
func TestRestart(t *testing.T) {
	t.Parallel()
	a, am := start(t, gossip.Config{Name: "a"})
	seeds := []string{a.Status().Addr}
	b, bm := start(t, gossip.Config{Name: "b", Join: seeds})
	if err := bm.Set(t.Context(), "k", "first life"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "a has it", func() bool { return am.Len() == 1 })
	addr := b.Status().Addr
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	_, bm = start(t, gossip.Config{Name: "b", Bind: addr, Join: seeds})
	testutil.Eventually(t, "b has it again", func() bool { return bm.Len() == 1 })
	if err := bm.Set(t.Context(), "k", "second life"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "a has the new one", func() bool {
		v, _ := am.Get("k")
		return v == "second life"
	})
}

func TestStartErrors(t *testing.T) {
	t.Parallel()
	a, _ := start(t, gossip.Config{Name: "a"})
	if n, err := gossip.Start(t.Context(), gossip.Config{Name: "b", Bind: a.Status().Addr}); err == nil {
		n.Close()
		t.Error("two nodes listen at one address")
	}
	registry := prometheus.NewRegistry()
	start(t, gossip.Config{Name: "c", Metrics: registry})
	if n, err := gossip.Start(t.Context(), gossip.Config{Name: "c", Bind: testutil.Loopback() + ":0", Metrics: registry}); err == nil {
		n.Close()
		t.Error("two nodes of one name share a registry")
	}
}

// A node whose seed is not there yet finds it once it starts, though the seed's own seed never answers.
// TestSyncedWhenFoundLate checks that Synced waits for that.
func TestFoundLate(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	addr := vacantAddr(t)
	_, am := start(t, gossip.Config{Name: "a", Join: []string{addr}})
	for i := range 100 {
		if err := am.Set(t.Context(), fmt.Sprint(i), "v"); err != nil {
			t.Fatal(err)
		}
	}
	young, ym := start(t, gossip.Config{Name: "young", Bind: addr, Join: []string{silent.Addr().String()}})
	testutil.Eventually(t, "the late node is synced and has all keys", func() bool { return young.Status().Synced && ym.Len() == 100 })
}

// vacantAddr returns an address at which nothing listens. Its IP address belongs to the caller
// alone, so it stays vacant until the caller binds it.
func vacantAddr(t *testing.T) string {
	t.Helper()
	tcp, udp := listenBoth(t)
	if err := errors.Join(tcp.Close(), udp.Close()); err != nil {
		t.Fatal(err)
	}
	return tcp.Addr().String()
}

// Whose seeds are there but do not take it in has nobody to hand over to, and says so.
func TestLeaveWithoutCluster(t *testing.T) {
	t.Parallel()
	other, _ := start(t, gossip.Config{Name: "a", Cluster: "other"})
	n, m := start(t, gossip.Config{Name: "b", Join: []string{other.Status().Addr}})
	if err := m.Set(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "it has tried its seeds", func() bool { return len(n.Status().FailedSeeds) > 0 })
	if err := n.Leave(t.Context()); !errors.Is(err, gossip.ErrNotHandedOver) {
		t.Errorf("Leave: %v, want ErrNotHandedOver", err)
	}
}

// A key is given to one node after the other, without a mode that takes both. So the last one is
// alone, though the others are there: what only it has would be gone without a word.
func TestLeaveBehindAnotherKey(t *testing.T) {
	t.Parallel()
	b, _ := start(t, gossip.Config{Name: "b"})
	addr := b.Status().Addr
	a, m := start(t, gossip.Config{Name: "a", Join: []string{addr}})
	if err := m.Set(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	if err := b.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	start(t, gossip.Config{Name: "b", Bind: addr, Keys: [][]byte{make([]byte, 32)}})
	testutil.Eventually(t, "it has seen that b is there", func() bool {
		failed := a.Status().FailedSeeds
		return len(failed) == 1 && failed[0].Foreign
	})
	if err := a.Leave(t.Context()); !errors.Is(err, gossip.ErrNotHandedOver) {
		t.Errorf("Leave: %v, want ErrNotHandedOver", err)
	}
}

// The last node of a cluster that ends loses nothing that anybody expects.
func TestLastLeaves(t *testing.T) {
	t.Parallel()
	b, _ := start(t, gossip.Config{Name: "b"})
	a, m := start(t, gossip.Config{Name: "a", Join: []string{b.Status().Addr}})
	if err := m.Set(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	if err := b.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "it has tried its seed", func() bool { return len(a.Status().FailedSeeds) == 1 })
	if err := a.Leave(t.Context()); err != nil {
		t.Error(err)
	}
}
