package gossip

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const joinTimeout = 5 * time.Second // the default of Config.JoinTimeout

// isSynced reports what a node says without waiting.
func isSynced(n *Node) bool { return n.Status().Synced }

// When Synced returns the node has every key that the others had, however many they are, and
// whatever the network does.
func TestSyncedHasEverything(t *testing.T) {
	for seed := range Size(3, 10) {
		bubble.Test(t, func(t *testing.T) {
			faults := memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 10 * time.Millisecond, Loss: float64(seed%3) / 10}
			net := memnet.New(memnet.Config{Seed: int64(seed), Faults: faults})
			small := func(c *Config) { c.Window, c.Budget, c.Flow, c.Seed = 64<<10, 16<<10, FlowOff, int64(seed)+1 }
			olds := []*peer{startOn(t, net, "a", small), startOn(t, net, "b", small), startOn(t, net, "c", small)}
			for i := range 2000 {
				set(t, &olds[i%3].m, fmt.Sprint("key-", i), strings.Repeat("v", 100))
			}
			young := startOn(t, net, "young", small)
			if isSynced(young.Node) {
				t.Errorf("seed %d: synced with %d keys when it starts", seed, young.m.Len())
			}
			if err := young.Synced(t.Context()); err != nil {
				t.Fatal(err)
			}
			if n := young.m.Len(); n != 2000 || !isSynced(young.Node) {
				t.Errorf("seed %d: synced with %d keys, want 2000; status %v", seed, n, isSynced(young.Node))
			}
		})
	}
}

// How long Synced takes when there is nothing to get, or nobody to get it from.
func TestSyncedTakes(t *testing.T) {
	for _, tt := range []struct {
		name  string
		start func(t *testing.T, net *memnet.Network) *Node
		least time.Duration
		most  time.Duration
	}{
		{"alone", func(t *testing.T, net *memnet.Network) *Node {
			return startBare(t, net, "n")
		}, 0, 0},
		{"beside an empty node", func(t *testing.T, net *memnet.Network) *Node {
			startBare(t, net, "other")
			return startBare(t, net, "n")
		}, 0, 100 * time.Millisecond},
		{"beside 15 nodes", func(t *testing.T, net *memnet.Network) *Node {
			for i := range 15 {
				startBare(t, net, fmt.Sprint("other", i))
			}
			return startBare(t, net, "n")
		}, 0, 100 * time.Millisecond},
		{"beside 60 nodes", func(t *testing.T, net *memnet.Network) *Node {
			for i := range 60 {
				startBare(t, net, fmt.Sprint("other", i))
			}
			return startBare(t, net, "n")
		}, 0, 100 * time.Millisecond},
		{"one says nothing", func(t *testing.T, net *memnet.Network) *Node {
			startBare(t, net, "other")
			net.SetLink("mute", "n", memnet.Faults{Loss: 1, Streams: true})
			startBare(t, net, "mute")
			return startBare(t, net, "n")
		}, joinTimeout, joinTimeout},
		{"one fails", func(t *testing.T, net *memnet.Network) *Node {
			startBare(t, net, "other")
			net.SetLink("mute", "n", memnet.Faults{Loss: 1, Streams: true})
			startBare(t, net, "mute")
			n := startBare(t, net, "n")
			net.Partition([]string{"mute"})
			return n
		}, time.Second, 2 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n := tt.start(t, memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}}))
				start := time.Now()
				if err := n.Synced(t.Context()); err != nil {
					t.Fatal(err)
				}
				if d := time.Since(start); d < tt.least || d > tt.most {
					t.Errorf("took %v, want from %v to %v", d, tt.least, tt.most)
				}
			})
		})
	}
}

// A node with seeds that finds nobody when it starts does not consider itself alone at once.
func TestSyncedWhenFoundLate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
		a := startOn(t, net, "a")
		for i := range 100 {
			set(t, &a.m, fmt.Sprint(i), "v")
		}
		endpoint, err := net.Join("young")
		if err != nil {
			t.Fatal(err)
		}
		net.Partition([]string{"young"})
		time.Sleep(time.Minute) // until young has no live peer
		// Start would reject Join together with Transport.
		cfg := Config{Name: "young", Transport: endpoint, Join: []string{"seed"}, Seed: 1}.withDefaults()
		young, err := start(t.Context(), cfg, logqueue.New(nil))
		if err != nil {
			t.Fatal(err)
		}
		defer young.Close()
		var m model.Map[string]
		attach(t, young, "s", &m)
		time.Sleep(joinTimeout / 2)
		if isSynced(young) {
			t.Fatal("synced before it found another node")
		}

		net.Heal()
		if err := young.Synced(t.Context()); err != nil {
			t.Fatal(err)
		}
		if m.Len() != 100 {
			t.Errorf("synced with %d keys, want 100", m.Len())
		}
	})
}

func TestSyncedErrors(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: time.Hour, Faults: memnet.Faults{Loss: 1, Streams: true}})
		startBare(t, net, "mute")
		n := startBare(t, net, "n")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := n.Synced(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a deadline: %v", err)
		}
		waiting := make(chan error)
		go func() { waiting <- n.Synced(context.Background()) }()
		synctest.Wait()
		_ = n.Close()
		if err := <-waiting; !errors.Is(err, ErrClosed) {
			t.Errorf("closed meanwhile: %v, want ErrClosed", err)
		}
		if err := n.Synced(t.Context()); !errors.Is(err, ErrClosed) {
			t.Errorf("closed: %v, want ErrClosed", err)
		}
	})
}

// seeking is a transport that has tried seeds.
type seeking struct {
	*memnet.Endpoint
	failed atomic.Pointer[[]transport.SeedFailure]
}

func (s *seeking) FailedSeeds() []transport.SeedFailure { return *s.failed.Load() }

// A node whose cluster is there, but has another key, is not alone: who waits until it is
// synced before he restarts the next node still has the data.
func TestSyncedWithForeignSeeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		tr := &seeking{}
		tr.failed.Store(&[]transport.SeedFailure{{Seed: "a:1", Cause: "refused"}, {Seed: "b:1", Cause: "another key", Foreign: true}})
		n := startBare(t, memnet.New(memnet.Config{}), "n", func(c *Config) {
			tr.Endpoint = c.Transport.(*memnet.Endpoint)
			c.Transport = tr
		})
		time.Sleep(time.Hour) // virtual time
		if isSynced(n) {
			t.Error("it takes itself for alone")
		}
		tr.failed.Store(&[]transport.SeedFailure{{Seed: "b:1", Cause: "connection refused"}})
		if err := n.Synced(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// A new node is synced though somebody writes without a signature: it tells why it does not show that.
func TestSyncedWithoutUnsigned(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := startOn(t, net, "a", signed), startOn(t, net, "b")
		set(t, &a.m, "of a", "v")
		set(t, &b.m, "of b", "v")
		eventually(t, 10*time.Second, "b has both", func() bool { return b.m.Len() == 2 })
		c := startOn(t, net, "c", signed)
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		if err := c.Synced(ctx); err != nil || c.m.Len() != 1 {
			t.Errorf("%v, with %d keys, want 1", err, c.m.Len())
		}
		if e, err := Explain(t.Context(), a.Node, "s", "of b", "c"); err != nil || e.Cause != CauseRefused {
			t.Errorf("%s, %v: %s, want %s", e.Cause, err, e, CauseRefused)
		}
	})
}
