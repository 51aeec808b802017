//go:build long || race

package virtual

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// missingSeed is a transport with a seed that never answers.
type missingSeed struct{ *memnet.Endpoint }

func (missingSeed) AwaitSeeds(ctx context.Context) <-chan struct{} { return ctx.Done() }

// startWithSeeds starts a node that has seeds, although its transport is in memory.
func startWithSeeds(t *testing.T, name string, tr transport.Transport, joinTimeout time.Duration) *fixture.Node {
	t.Helper()
	started, err := testhook.StartUnchecked(t.Context(), &gossip.Config{Name: name, Transport: tr, Join: []string{"seed"}, JoinTimeout: joinTimeout})
	fixture.Must(t, err)
	n := &fixture.Node{Node: started.(*gossip.Node), Name: name}
	t.Cleanup(func() { _ = n.Close() }) // the test may have closed it
	fixture.Must(t, n.Attach("s", &n.Map))
	return n
}

func newEndpoint(t *testing.T, net *memnet.Network, name string) *memnet.Endpoint {
	t.Helper()
	endpoint, err := net.Join(name)
	fixture.Must(t, err)
	return endpoint
}

// When a whole cluster starts, no node is synced at first. The nodes wait for seeds that have not
// answered, for at most JoinTimeout.
func TestWholeClusterStarts(t *testing.T) {
	for _, tt := range []struct {
		name             string
		nodes            int
		missing          bool
		earliest, latest time.Duration
	}{
		{"three nodes", 3, false, 5 * time.Second, 6 * time.Second},
		{"forty nodes", 40, false, 5 * time.Second, 6 * time.Second},
		{"a seed is missing", 3, true, time.Hour, time.Hour + time.Second},
		{"alone", 1, true, time.Hour, time.Hour},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, start := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond, Streams: true}}), time.Now()
				var wg sync.WaitGroup
				for i := range tt.nodes {
					name := fmt.Sprint("n", i)
					endpoint := newEndpoint(t, net, name)
					var tr transport.Transport = endpoint
					if tt.missing {
						tr = missingSeed{endpoint}
					}
					n := startWithSeeds(t, name, tr, time.Hour)
					wg.Go(func() {
						err := n.Synced(t.Context())
						if d := time.Since(start); err != nil || d < tt.earliest || d > tt.latest {
							t.Errorf("Synced returned %v after %v, want nil after %v to %v", err, d, tt.earliest, tt.latest)
						}
					})
				}
				wg.Wait()
			})
		})
	}
}

// A node that reaches no seed at first does not immediately conclude that it is alone.
func TestSyncedWhenFoundLate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const joinTimeout = 5 * time.Second
		net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
		a := fixture.Start(t, net, "a")
		for i := range 100 {
			a.Set(t, fmt.Sprint(i), "v")
		}
		endpoint := newEndpoint(t, net, "young")
		net.Partition([]string{"young"})
		time.Sleep(time.Minute) // until young has no live peer
		young := startWithSeeds(t, "young", endpoint, joinTimeout)
		time.Sleep(joinTimeout / 2)
		if young.Status().Synced {
			t.Fatal("the node is synced before it found another one")
		}
		net.Heal()
		if err := young.Synced(t.Context()); err != nil || young.Map.Len() != 100 {
			t.Errorf("Synced returned %v with %d keys, want nil with 100", err, young.Map.Len())
		}
	})
}

// lateSeed is a transport whose wait for its seeds ends when the test says so.
type lateSeed struct {
	*memnet.Endpoint
	over chan struct{}
}

func (s lateSeed) AwaitSeeds(context.Context) <-chan struct{} { return s.over }

// Two empty nodes wait for a seed. They also wait for its state, even if the transport ends the wait in
// the same instant in which it lists the seed.
func TestSyncedWithLastSeed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, over := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}}), make(chan struct{})
		a := startWithSeeds(t, "a", lateSeed{newEndpoint(t, net, "a"), over}, time.Hour)
		startWithSeeds(t, "b", lateSeed{newEndpoint(t, net, "b"), over}, time.Hour)
		time.Sleep(time.Minute)
		if a.Status().Synced {
			t.Fatal("the node is synced before its transport has ended the wait")
		}
		newEndpoint(t, net, "seed") // it never answers
		close(over)
		time.Sleep(time.Second)
		if a.Status().Synced {
			t.Error("the node is synced without an answer from the seed")
		}
	})
}

// A watch that waits for the node to catch up ends without a marker when its model is detached, or
// when the node closes.
func TestWatchEndsBeforeSynced(t *testing.T) {
	for _, end := range []func(*gossip.Node) error{(*gossip.Node).Close, func(n *gossip.Node) error { return n.Detach("set") }} {
		bubble.Test(t, func(t *testing.T) {
			n := startWithSeeds(t, "n", newEndpoint(t, memnet.New(memnet.Config{}), "n"), time.Hour)
			var s model.Set[string]
			fixture.Must(t, n.Attach("set", &s))
			time.AfterFunc(time.Minute, func() {
				if err := end(n.Node); err != nil {
					t.Error(err)
				}
			})
			for c := range s.Watch(t.Context(), model.WatchConfig{State: true, StateEnd: true}) {
				t.Errorf("the watch yielded %+v, want nothing", c)
			}
		})
	}
}

// A node that still waits for its seeds does not know its cluster, so it is not a majority.
func TestConfirmWaitsForSeeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n, start := startWithSeeds(t, "n", newEndpoint(t, memnet.New(memnet.Config{}), "n"), time.Hour), time.Now()
		n.Set(t, "k", "v")
		if err := n.Confirm(t.Context(), gossip.Majority); err != nil || time.Since(start) != time.Hour {
			t.Errorf("Confirm returned %v after %v, want nil after 1h", err, time.Since(start))
		}
	})
}
