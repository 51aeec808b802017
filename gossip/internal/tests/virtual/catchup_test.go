//go:build long || race

package virtual

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A new node fetches many windows of keys in a single catch-up, without waiting for rounds and with
// few duplicates.
func TestCatchUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys = 5000
		small := func(c *gossip.Config) { c.Window, c.Budget, c.Flow = 64<<10, 16<<10, gossip.FlowOff }
		net := memnet.New(memnet.Config{})
		old := fixture.Start(t, net, "old", small)
		for i := range keys {
			old.Set(t, fmt.Sprint("key-", i), strings.Repeat("v", 100))
		}
		young := fixture.Start(t, net, "young", small)
		fixture.Eventually(t, 5*time.Second, "the newcomer has everything", fixture.HaveLen(keys, young))
		s := young.Status()
		if s.CatchUp != (gossip.CatchUp{}) || s.Stats.CatchUps != 1 || s.Stats.UpdatesRedundant > keys/10 || s.Stats.Exchanges.Started > 10 {
			t.Errorf("CatchUp = %+v after %d catch-ups, %d exchanges, and %d redundant updates; want zero after 1, at most 10, and at most %d", s.CatchUp, s.Stats.CatchUps, s.Stats.Exchanges.Started, s.Stats.UpdatesRedundant, keys/10)
		}
		fixture.CheckInvariants(t, young)
	})
}

// A long catch-up logs its progress and its end. A short one logs nothing.
func TestCatchUpIsLogged(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, delay := range []time.Duration{time.Millisecond, 100 * time.Millisecond} {
		bubble.Test(t, func(t *testing.T) {
			log := new(fixture.Log)
			small := func(c *gossip.Config) {
				c.Window, c.Budget, c.Flow, c.Logger = 8<<10, 4<<10, gossip.FlowOff, log.Logger()
			}
			net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: delay, MaxDelay: delay}})
			old := fixture.Start(t, net, "old", small)
			for i := range 5000 {
				old.Set(t, fmt.Sprint("key-", i), strings.Repeat("v", 100))
			}
			young := fixture.Start(t, net, "young", small)
			fixture.Eventually(t, 5*time.Minute, "the newcomer has everything", fixture.HaveLen(5000, young))
			time.Sleep(time.Minute)
			lines, end := log.Lines("catching up"), log.Lines("caught up")
			if long := delay > time.Millisecond; long != (len(lines) > 1) || long != (len(end) == 1) {
				t.Errorf("delay %v: logged %q and %q, want progress and completion only for the long delay", delay, lines, end)
			}
		})
	}
}

// bulkKeys is the size of a state that takes many round trips to fetch with smallWindow.
const bulkKeys = 400

func smallWindow(c *gossip.Config) { c.Window, c.Budget, c.Flow = 8<<10, 8<<10, gossip.FlowOff }

// startWithBulk starts a node that has bulkKeys keys.
func startWithBulk(t *testing.T, net *memnet.Network, name string) *fixture.Node {
	t.Helper()
	p := fixture.Start(t, net, name, smallWindow)
	for i := range bulkKeys {
		p.Set(t, fmt.Sprint(i), strings.Repeat("v", 2000))
	}
	return p
}

func slowNetwork(delay time.Duration) *memnet.Network {
	return memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: delay, Streams: true}})
}

// A node that loses its only source in the middle of a fetch has not caught up, and neither has a node that
// joins it later. Nothing presents their state as complete until the source is back.
func TestSourceIsLostDuringFetch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(10 * time.Millisecond)
		startWithBulk(t, net, "a")
		b := fixture.Start(t, net, "b", smallWindow, fixture.Dir(t.TempDir()))
		atMarker := make(chan int, 1)
		go func() {
			keys := 0
			for c := range b.Map.Watch(t.Context(), model.WatchConfig{State: true, StateEnd: true}) {
				if c.StateEnd {
					break
				}
				keys++
			}
			atMarker <- keys
		}()
		fixture.Eventually(t, time.Second, "b has some keys", func() bool { return b.Map.Len() > 0 })
		net.Partition([]string{"a"}, []string{"b", "c"})
		time.Sleep(time.Hour) // a is removed
		c := fixture.Start(t, net, "c", smallWindow)
		time.Sleep(time.Minute)
		if b.Map.Len() == bulkKeys || c.Map.Len() != b.Map.Len() {
			t.Fatalf("b has %d keys and c has %d, want the same part of %d", b.Map.Len(), c.Map.Len(), bulkKeys)
		}
		if b.Status().Synced || c.Status().Synced || len(atMarker) > 0 {
			t.Errorf("b is synced: %t, c is synced: %t, the watch has its marker: %t; want all false", b.Status().Synced, c.Status().Synced, len(atMarker) > 0)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var backup bytes.Buffer
		if err := b.Backup(ctx, &backup); !errors.Is(err, gossip.ErrStalled) || backup.Len() > 0 {
			t.Errorf("Backup wrote %d bytes and returned %v, want nothing and ErrStalled", backup.Len(), err)
		}

		net.Heal()
		for _, p := range []*fixture.Node{b, c} {
			if err := p.Synced(t.Context()); err != nil || p.Map.Len() != bulkKeys {
				t.Errorf("%s: Synced returned %v with %d keys, want %d", p.Name, err, p.Map.Len(), bulkKeys)
			}
		}
		if keys := <-atMarker; keys != bulkKeys {
			t.Errorf("the watch showed %d keys before its marker, want %d", keys, bulkKeys)
		}
		if err := b.Backup(t.Context(), io.Discard); err != nil {
			t.Error(err)
		}
	})
}

// Another synced member can finish a fetch whose source has crashed, and Retire ends the wait if there is none.
func TestFetchEndsWithoutItsSource(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(10 * time.Millisecond)
		startWithBulk(t, net, "a")
		b := fixture.Start(t, net, "b", smallWindow)
		fixture.Must(t, b.Synced(t.Context()))
		c := fixture.Start(t, net, "c", smallWindow)
		fixture.Eventually(t, time.Second, "c has some keys", func() bool { return c.Map.Len() > 0 })
		net.Crash("a")
		if err := c.Synced(t.Context()); err != nil || c.Map.Len() != bulkKeys {
			t.Errorf("Synced returned %v with %d keys, want %d", err, c.Map.Len(), bulkKeys)
		}

		d := fixture.Start(t, net, "d", smallWindow)
		fixture.Eventually(t, time.Second, "d has some keys", func() bool { return d.Map.Len() > 0 })
		net.Crash("b")
		net.Crash("c")
		time.Sleep(time.Hour)
		if d.Status().Synced {
			t.Fatalf("d is synced with %d of %d keys", d.Map.Len(), bulkKeys)
		}
		for _, name := range []string{"b", "c"} {
			fixture.Must(t, d.Retire(t.Context(), name))
		}
		fixture.Eventually(t, time.Minute, "d is synced", func() bool { return d.Status().Synced })
	})
}

// New nodes that hear only each other have not caught up while a member is silent.
func TestSilentMemberHasTheState(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: time.Hour})
		a := fixture.Start(t, net, "a")
		a.Set(t, "k", "v")
		var young []*fixture.Node
		for _, name := range []string{"b", "c"} {
			net.SetLink("a", name, memnet.Faults{Loss: 1, Streams: true})
			young = append(young, fixture.Start(t, net, name))
		}
		time.Sleep(time.Minute)
		for _, p := range young {
			if p.Status().Synced {
				t.Errorf("%s is synced with %d keys, want it to wait for a", p.Name, p.Map.Len())
			}
			net.ResetLink("a", p.Name)
		}
		for _, p := range young {
			if err := p.Synced(t.Context()); err != nil || p.Map.Len() != 1 {
				t.Errorf("%s: Synced returned %v with %d keys, want 1", p.Name, err, p.Map.Len())
			}
		}
	})
}

// When Synced returns, the node has every key of its peers, even if they span many windows and the
// network loses messages.
func TestSyncedHasEverything(t *testing.T) {
	for seed := range fixture.Size(3, 10) {
		bubble.Test(t, func(t *testing.T) {
			faults := memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 10 * time.Millisecond, Loss: float64(seed%3) / 10}
			net := memnet.New(memnet.Config{Seed: int64(seed), Faults: faults})
			small := func(c *gossip.Config) {
				c.Window, c.Budget, c.Flow, c.Seed = 64<<10, 16<<10, gossip.FlowOff, int64(seed)+1
			}
			olds := []*fixture.Node{fixture.Start(t, net, "a", small), fixture.Start(t, net, "b", small), fixture.Start(t, net, "c", small)}
			for i := range 2000 {
				olds[i%3].Set(t, fmt.Sprint("key-", i), strings.Repeat("v", 100))
			}
			young := fixture.Start(t, net, "young", small)
			if young.Status().Synced {
				t.Errorf("seed %d: synced with %d keys at the start, want it to catch up first", seed, young.Map.Len())
			}
			fixture.Must(t, young.Synced(t.Context()))
			if n := young.Map.Len(); n != 2000 || !young.Status().Synced {
				t.Errorf("seed %d: Synced returned with %d keys and Status.Synced = %v, want 2000 and true", seed, n, young.Status().Synced)
			}
		})
	}
}

// Synced returns promptly if there is nothing to fetch, and waits a bounded time for a silent
// member.
func TestSyncedDuration(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, tt := range []struct {
		name  string
		start func(t *testing.T, net *memnet.Network) *fixture.Node
		least time.Duration
		most  time.Duration
	}{
		{"alone", func(t *testing.T, net *memnet.Network) *fixture.Node {
			return fixture.StartBare(t, net, "n")
		}, 0, 0},
		{"beside an empty node", func(t *testing.T, net *memnet.Network) *fixture.Node {
			fixture.StartBare(t, net, "other")
			return fixture.StartBare(t, net, "n")
		}, 0, 100 * time.Millisecond},
		{"beside 15 nodes", func(t *testing.T, net *memnet.Network) *fixture.Node {
			for i := range 15 {
				fixture.StartBare(t, net, fmt.Sprint("other", i))
			}
			return fixture.StartBare(t, net, "n")
		}, 0, 100 * time.Millisecond},
		{"beside 60 nodes", func(t *testing.T, net *memnet.Network) *fixture.Node {
			for i := range 60 {
				fixture.StartBare(t, net, fmt.Sprint("other", i))
			}
			return fixture.StartBare(t, net, "n")
		}, 0, 100 * time.Millisecond},
		{"one is silent", func(t *testing.T, net *memnet.Network) *fixture.Node {
			fixture.StartBare(t, net, "other")
			net.SetLink("mute", "n", memnet.Faults{Loss: 1, Streams: true})
			fixture.StartBare(t, net, "mute")
			return fixture.StartBare(t, net, "n")
		}, defaultJoinTimeout, defaultJoinTimeout},
		{"one fails", func(t *testing.T, net *memnet.Network) *fixture.Node {
			fixture.StartBare(t, net, "other")
			net.SetLink("mute", "n", memnet.Faults{Loss: 1, Streams: true})
			fixture.StartBare(t, net, "mute")
			n := fixture.StartBare(t, net, "n")
			net.Partition([]string{"mute"})
			return n
		}, time.Second, 2 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n := tt.start(t, memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}}))
				start := time.Now()
				fixture.Must(t, n.Synced(t.Context()))
				if d := time.Since(start); d < tt.least || d > tt.most {
					t.Errorf("Synced took %v, want %v to %v", d, tt.least, tt.most)
				}
			})
		})
	}
}

func TestSyncedErrors(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: time.Hour, Faults: memnet.Faults{Loss: 1, Streams: true}})
		fixture.StartBare(t, net, "mute")
		n := fixture.StartBare(t, net, "n")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := n.Synced(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Synced with a deadline = %v, want DeadlineExceeded", err)
		}
		waiting := make(chan error)
		go func() { waiting <- n.Synced(context.Background()) }()
		synctest.Wait()
		_ = n.Close()
		if err := <-waiting; !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("Synced during Close = %v, want ErrClosed", err)
		}
		if err := n.Synced(t.Context()); !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("Synced after Close = %v, want ErrClosed", err)
		}
	})
}

// failedSeeds is a transport that reports seeds as failed.
type failedSeeds struct {
	*memnet.Endpoint
	failed atomic.Pointer[[]transport.SeedFailure]
}

func (s *failedSeeds) FailedSeeds() []transport.SeedFailure { return *s.failed.Load() }

// A node whose seeds are up but use another key does not count as alone. So a rolling restart that
// waits for Synced stops before it loses the data.
func TestSyncedWithForeignSeeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		tr := &failedSeeds{}
		tr.failed.Store(&[]transport.SeedFailure{{Seed: "a:1", Cause: "refused"}, {Seed: "b:1", Cause: "another key", Foreign: true}})
		n := fixture.StartBare(t, memnet.New(memnet.Config{}), "n", func(c *gossip.Config) {
			tr.Endpoint = c.Transport.(*memnet.Endpoint)
			c.Transport = tr
		})
		time.Sleep(time.Hour)
		if n.Status().Synced {
			t.Error("the node is synced, want it to wait while a seed has another key")
		}
		tr.failed.Store(&[]transport.SeedFailure{{Seed: "b:1", Cause: "connection refused"}})
		if err := n.Synced(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// A new node becomes synced although it rejects a member's unsigned updates, and Explain reports
// the rejection.
func TestSyncedWithoutUnsigned(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a", fixture.Signed), fixture.Start(t, net, "b")
		a.Set(t, "of a", "v")
		b.Set(t, "of b", "v")
		fixture.Eventually(t, 10*time.Second, "b has both keys", fixture.HaveLen(2, b))
		c := fixture.Start(t, net, "c", fixture.Signed)
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		if err := c.Synced(ctx); err != nil || c.Map.Len() != 1 {
			t.Errorf("Synced = %v with %d keys, want nil with 1", err, c.Map.Len())
		}
		if e, err := a.Explain(t.Context(), "s", "of b", "c"); err != nil || e.Cause != gossip.CauseRefused {
			t.Errorf("Explain = %s, %v (%s), want %s", e.Cause, err, e, gossip.CauseRefused)
		}
	})
}

func setValues(t *testing.T, p *fixture.Node, count, size int) {
	t.Helper()
	for i := range count {
		p.Set(t, fmt.Sprint(i), strings.Repeat("v", size))
	}
}

func wantSameLen(t *testing.T, after string, got, want *fixture.Node) {
	t.Helper()
	if got.Map.Len() != want.Map.Len() {
		t.Errorf("after %s, %s has %d keys, want %d", after, got.Name, got.Map.Len(), want.Map.Len())
	}
}
