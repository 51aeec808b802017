//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// handoffTimeout is how long Leave lets a handoff go without progress.
const handoffTimeout = 5 * time.Second

func TestLeaveHandsOffWrites(t *testing.T) {
	for seed := range uint64(20) {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{Seed: int64(seed), Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 20 * time.Millisecond}})
			seeded := func(c *gossip.Config) { c.Seed = int64(seed) + 1 }
			a, b, c := fixture.Start(t, net, "a", seeded), fixture.Start(t, net, "b", seeded), fixture.Start(t, net, "c", seeded)
			time.Sleep(time.Minute) // rounds are rare now
			for i := range 10 {
				a.Set(t, fmt.Sprint(i), "last words")
			}
			start := time.Now()
			fixture.Must(t, a.Leave(t.Context()))
			if d := time.Since(start); d > 3*time.Second {
				t.Errorf("seed %d: Leave took %v, want at most 3s", seed, d)
			}
			if b.Map.Len() != 10 && c.Map.Len() != 10 {
				t.Errorf("seed %d: no other node has the last writes", seed)
			}
			if memberState(b, "a") != transport.Left || b.Status().Peers != 1 {
				t.Errorf("seed %d: b sees a as %v, want left", seed, memberState(b, "a"))
			}
			fixture.Eventually(t, 10*time.Second, "all nodes agree", fixture.Agree(b, c))
			if b.Map.Len() != 10 {
				t.Errorf("seed %d: b lacks writes of the node that left", seed)
			}
		})
	}
}

// A node with nothing to hand off leaves after one round trip, or at once if it has no peers.
func TestLeaveWithNothingToHandOff(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		a.Set(t, "k", "v")
		fixture.Eventually(t, 10*time.Second, "b has the write", b.Has("k", "v"))
		time.Sleep(10 * time.Second)
		start := time.Now()
		if err := a.Leave(t.Context()); err != nil {
			t.Error(err)
		}
		b.Set(t, "k", "w")
		if err := b.Leave(t.Context()); err != nil {
			t.Error(err)
		}
		if d := time.Since(start); d > 100*time.Millisecond {
			t.Errorf("leaving took %v, want at most 100ms", d)
		}
	})
}

// Two nodes that leave at about the same moment, each with a new write, do not wait for each other.
// A node that waited would take handoffTimeout.
func TestLeaveTogether(t *testing.T) {
	for seed := range int64(50) {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{Seed: seed, Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 20 * time.Millisecond}})
			a := fixture.Start(t, net, "a", func(c *gossip.Config) { c.Seed = 2*seed + 1 })
			b := fixture.Start(t, net, "b", func(c *gossip.Config) { c.Seed = 2*seed + 2 })
			fixture.Eventually(t, time.Second, "the nodes know each other", func() bool { return a.Status().Peers*b.Status().Peers == 1 })
			time.Sleep(time.Duration(seed%2) * time.Minute) // they have just met, or have been idle
			var wg sync.WaitGroup
			for p, delay := range map[*fixture.Node]time.Duration{a: 0, b: time.Duration(seed%5) * 10 * time.Millisecond} {
				p.Set(t, p.Name, "last words")
				wg.Go(func() {
					time.Sleep(delay)
					start := time.Now()
					if err := p.Leave(t.Context()); err != nil {
						t.Errorf("seed %d: %s: Leave: %v", seed, p.Name, err)
					}
					if d := time.Since(start); d > time.Second {
						t.Errorf("seed %d: %s took %v to leave, want at most 1s", seed, p.Name, d)
					}
				})
			}
			wg.Wait()
		})
	}
}

// If its peers have failed rather than left, Leave returns an error and logs the number of keys
// that may be lost.
func TestLeaveWithoutPeers(t *testing.T) {
	for _, tt := range []struct {
		name string
		end  func(net *memnet.Network, b *fixture.Node) error // stops the other node
		keys int
		want error
	}{
		{"the other one left", func(_ *memnet.Network, b *fixture.Node) error { return b.Leave(context.Background()) }, 3, nil},
		{"the other one failed", func(net *memnet.Network, _ *fixture.Node) error { net.Crash("b"); return nil }, 3, gossip.ErrNotHandedOver},
		{"there is nothing to lose", func(net *memnet.Network, _ *fixture.Node) error { net.Crash("b"); return nil }, 0, nil},
	} {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{})
			var log fixture.Log
			a := fixture.Start(t, net, "a", log.Use)
			b := fixture.Start(t, net, "b")
			for i := range tt.keys {
				a.Set(t, fmt.Sprint(i), "v")
			}
			if tt.keys > 0 { // see TestLeaveReportsDeletes for a node that has only deletes
				a.Set(t, "deleted", "v")
				a.Delete(t, "deleted")
			}
			time.Sleep(10 * time.Second)
			fixture.Must(t, tt.end(net, b))
			time.Sleep(10 * time.Second) // until a has detected a failure of b
			if err := a.Leave(t.Context()); !errors.Is(err, tt.want) {
				t.Errorf("%s: Leave: %v, want %v", tt.name, err, tt.want)
			}
			if said := strings.Contains(log.String(), fmt.Sprint("keys=", tt.keys)); said != (tt.want != nil) {
				t.Errorf("%s: the log has the number of lost keys: %v, want it exactly if Leave fails\n%s", tt.name, said, &log)
			}
		})
	}
}

func TestLeaveGivesUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: time.Hour})
		a, _ := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		time.Sleep(10 * time.Second)
		net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
		a.Set(t, "k", "v")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		if err := a.Leave(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Leave: %v, want the context's error", err)
		}
		if d := time.Since(start); d != time.Second {
			t.Errorf("Leave took %v, want 1s", d)
		}
		if err := a.Map.Set(t.Context(), "k", "v"); !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("Set: %v, want ErrClosed", err)
		}
	})
}

func TestLeaveWithoutDeadlineEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: time.Hour})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		time.Sleep(10 * time.Second)
		net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
		a.Set(t, "k", "v")
		start := time.Now()
		if err := a.Leave(t.Context()); !errors.Is(err, gossip.ErrNotHandedOver) {
			t.Errorf("Leave = %v, want ErrNotHandedOver because no peer has the last write", err)
		}
		if d := time.Since(start); d != handoffTimeout {
			t.Errorf("Leave took %v, want %v", d, handoffTimeout)
		}
		if memberState(b, "a") != transport.Left {
			t.Error("b does not see that a left")
		}
	})
}

// Close ends a Leave that is waiting. Writes are rejected while the node leaves.
func TestCloseWhileLeaving(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: time.Hour})
		a, _ := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		time.Sleep(10 * time.Second)
		net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
		a.Set(t, "k", "v")
		left := make(chan error)
		start := time.Now()
		go func() { left <- a.Leave(context.Background()) }()
		time.Sleep(time.Second)
		if err := a.Map.Set(t.Context(), "k", "w"); !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("Set while leaving: %v, want ErrClosed", err)
		}
		second := make(chan error)
		go func() { second <- a.Leave(t.Context()) }()
		synctest.Wait()
		closed := a.Close()
		if err := <-second; !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("second Leave: %v, want ErrClosed", err)
		}
		errs := []error{closed, <-left}
		if n := len(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, gossip.ErrClosed) })); n != 1 {
			t.Errorf("Close = %v, want ErrClosed from exactly one of Close and Leave", closed)
		}
		if d := time.Since(start); d > time.Second {
			t.Errorf("Leave took %v, want at most 1s", d)
		}
	})
}

func TestMemberEvents(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := fixture.Start(t, net, "a")
		var got []string
		slow := false
		done := make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer close(done)
			for e := range a.MemberEvents(ctx) {
				got = append(got, fmt.Sprint(e.Name, " ", e.State, " ", e.Joined))
				if a.Status(); slow { // the loop may call the node, and may be slow
					time.Sleep(time.Minute)
				}
			}
		}()
		expect := func(want ...string) {
			t.Helper()
			synctest.Wait()
			if !slices.Equal(got, want) {
				t.Errorf("events %q, want %q", got, want)
			}
			got = nil
		}
		expect("a alive true")
		b := fixture.Start(t, net, "b")
		expect("b alive true")
		_ = b.Leave(t.Context())
		expect("b left false")
		fixture.Start(t, net, "c")
		expect("c alive true")
		net.Partition([]string{"c"})
		time.Sleep(10 * time.Second)
		expect("c suspect false", "c failed false")
		net.Heal()
		expect("c alive false")
		slow = true
		fixture.Start(t, net, "d")
		expect("d alive true")
		for range 3 { // the reader is asleep and misses these changes
			net.Partition([]string{"c"})
			time.Sleep(5 * time.Second)
			net.Heal()
		}
		net.Partition([]string{"d"})
		time.Sleep(2 * time.Minute)
		expect("d failed false")
		cancel()
		<-done
	})
}

// startWithInheritedKeys starts nodes that have bulkKeys keys, whose writer has left.
func startWithInheritedKeys(t *testing.T, net *memnet.Network, names ...string) (nodes []*fixture.Node) {
	t.Helper()
	writer := startWithBulk(t, net, "writer")
	for _, name := range names {
		p := fixture.Start(t, net, name, smallWindow)
		fixture.Must(t, p.Synced(t.Context()))
		nodes = append(nodes, p)
	}
	fixture.Must(t, writer.Leave(t.Context()))
	return nodes
}

// Leave hands off keys that other nodes wrote, however long that takes. Nodes that leave together do not
// rely on each other.
func TestLeaveHandsOffInheritedKeys(t *testing.T) {
	for _, names := range [][]string{{"a"}, {"a", "b", "c"}} {
		bubble.Test(t, func(t *testing.T) {
			net := slowNetwork(100 * time.Millisecond)
			old := startWithInheritedKeys(t, net, names...)
			young, begin := fixture.Start(t, net, "young", smallWindow), time.Now()
			var wg sync.WaitGroup
			for _, p := range old {
				wg.Go(func() {
					if err := p.Leave(t.Context()); err != nil || young.Map.Len() != bulkKeys {
						t.Errorf("%s: Leave returned %v when the new node had %d of %d keys", p.Name, err, young.Map.Len(), bulkKeys)
					}
				})
			}
			wg.Wait()
			if d := time.Since(begin); d < 2*handoffTimeout {
				t.Errorf("the handoff took only %v, which does not test a slow one", d)
			}
			if err := young.Synced(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

// Leave reports the keys that it has inherited and could not hand off.
func TestLeaveReportsInheritedKeys(t *testing.T) {
	for _, cutShort := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{DetectAfter: time.Hour, Faults: memnet.Faults{MinDelay: 100 * time.Millisecond, Streams: true}})
			old := startWithInheritedKeys(t, net, "a")[0]
			young := fixture.Start(t, net, "young", smallWindow)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			time.AfterFunc(time.Second, func() {
				if cutShort {
					cancel()
				} else {
					net.Partition([]string{"young"})
				}
			})
			if err := old.Leave(ctx); !errors.Is(err, gossip.ErrNotHandedOver) || errors.Is(err, context.Canceled) != cutShort {
				t.Errorf("cut short: %t: Leave returned %v, want ErrNotHandedOver", cutShort, err)
			}
			time.Sleep(time.Minute)
			if young.Status().Synced {
				t.Errorf("the new node is synced with %d of %d keys", young.Map.Len(), bulkKeys)
			}
		})
	}
}

// When a whole cluster shuts down, its nodes soon find that no node is left to hand off to.
func TestWholeClusterLeaves(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(time.Millisecond)
		var all []*fixture.Node
		for _, name := range nodeNames(20) {
			all = append(all, fixture.Start(t, net, name))
		}

		// A node that never gets a member's farewell cannot tell that it has no directory, and so
		// reports a loss.
		knowsAll := func(n *fixture.Node) bool { return n.Status().Peers == len(all)-1 && n.Status().Synced }
		fixture.Eventually(t, time.Minute, "the nodes know each other", fixture.All(all, knowsAll))
		for _, p := range all {
			p.Set(t, p.Name, "v")
		}

		begin := time.Now()
		var wg sync.WaitGroup
		for _, p := range all {
			wg.Go(func() {
				if err := p.Leave(t.Context()); err != nil || time.Since(begin) > time.Second {
					t.Errorf("%s: Leave returned %v after %v, want nil within 1s", p.Name, err, time.Since(begin))
				}
			})
		}
		wg.Wait()
	})
}
