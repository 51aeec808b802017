//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// leaveLate makes nodes leave together, with a timeout that is too short for their handoffs.
func leaveLate(t *testing.T, timeout time.Duration, nodes ...*fixture.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	began := time.Now()
	var wg sync.WaitGroup
	for _, p := range nodes {
		wg.Go(func() {
			if err := p.Leave(ctx); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: Leave = %v, want the context's error", p.Name, err)
			}
		})
	}
	wg.Wait()
	if d := time.Since(began); d > timeout {
		t.Errorf("Leave took %v, want at most %v", d, timeout)
	}
}

// startWriters starts the nodes n0, n1, and so on. Each writes its name as a key, which all receive.
func (l keyLedger) startWriters(t *testing.T, net *memnet.Network, count int, opts ...fixture.Option) (all []*fixture.Node) {
	t.Helper()
	for i := range count {
		p := fixture.Start(t, net, fmt.Sprint("n", i), append(opts, collectQuickly)...)
		l.set(t, p, p.Name)
		all = append(all, p)
	}
	l.settle(t, all...)
	return all
}

func TestLateLeaveKeepsMajority(t *testing.T) {
	ways := map[string]func(*testing.T, *memnet.Network, []*fixture.Node){
		"expired": func(t *testing.T, _ *memnet.Network, leavers []*fixture.Node) { leaveLate(t, 0, leavers...) },
		"canceled": func(t *testing.T, _ *memnet.Network, leavers []*fixture.Node) {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			for _, p := range leavers {
				if err := p.Leave(ctx); !errors.Is(err, context.Canceled) {
					t.Errorf("%s: Leave = %v, want the context's error", p.Name, err)
				}
			}
		},
		"stalled": func(t *testing.T, net *memnet.Network, leavers []*fixture.Node) {
			net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
			for _, p := range leavers {
				if err := p.Leave(t.Context()); !errors.Is(err, gossip.ErrNotHandedOver) {
					t.Errorf("%s: Leave = %v, want ErrNotHandedOver", p.Name, err)
				}
			}
			net.SetFaults(memnet.Faults{})
		},
		"slow line": func(t *testing.T, net *memnet.Network, leavers []*fixture.Node) {
			for _, p := range leavers {
				net.SetBandwidth(p.Name, 128_000)
				for i := range 50 {
					p.Set(t, fmt.Sprint(p.Name, "/", i%40), strings.Repeat("v", 2000))
				}
			}
			leaveLate(t, time.Second, leavers...)
		},
	}
	for way, leave := range ways {
		for from, to := range map[int]int{2: 1, 10: 3} {
			t.Run(fmt.Sprintf("%s/%d to %d", way, from, to), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					net, ledger := delayedNetwork(0), keyLedger{}
					all := ledger.startWriters(t, net, from)
					leave(t, net, all[to:])
					ledger.delete(t, all[0], "n0")
					ledger.settle(t, all[:to]...)
				})
			})
		}
	}
}

// Each node sees only its predecessor leave, so it must learn of the earlier departures by gossip.
func TestLateLeavesInRollingDeploy(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, ledger := delayedNetwork(0), keyLedger{}
		old := ledger.startWriters(t, net, 1)[0]
		for i := range 6 {
			next := fixture.Start(t, net, fmt.Sprint("pod", i), collectQuickly)
			fixture.Must(t, next.Synced(t.Context()))
			ledger.set(t, next, next.Name)
			leaveLate(t, 0, old)
			old = next
		}
		ledger.delete(t, old, "n0")
		ledger.settle(t, old)
	})
}

func TestLateLeaveBeforeSync(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, ledger := delayedNetwork(0), keyLedger{}
		a := ledger.startWriters(t, net, 1)[0]
		net.SetLink("n0", "b", memnet.Faults{MinDelay: time.Minute, MaxDelay: time.Minute})
		b := fixture.Start(t, net, "b", collectQuickly)
		time.Sleep(time.Second)
		if b.Status().Synced {
			t.Fatal("b is synced")
		}
		leaveLate(t, 0, b)
		ledger.delete(t, a, "n0")
		ledger.settle(t, a)
	})
}

func TestLateLeaveKeepsStoredWrites(t *testing.T) {
	for _, pruned := range []bool{false, true} {
		t.Run(fmt.Sprint("pruned=", pruned), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, ledger, dir := delayedNetwork(0), keyLedger{}, fixture.Dir(t.TempDir())
				a := ledger.startWriters(t, net, 1)[0]
				b := fixture.Start(t, net, "b", collectQuickly, dir)
				ledger.set(t, b, "early")
				ledger.settle(t, a, b)
				net.SetLink("b", "n0", memnet.Faults{Loss: 1, Streams: true})
				b.Set(t, "late", "v")
				token := b.Token()
				leaveLate(t, time.Second, b)
				net.ResetLink("b", "n0")
				ledger.delete(t, a, "early")
				ledger.settle(t, a)

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if err := a.Await(ctx, token); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("Await = %v, want it to wait for the write on b's disk", err)
				}
				if pruned {
					fixture.Must(t, a.Retire(t.Context(), "b"))
					fixture.Eventually(t, time.Minute, "b is pruned", func() bool { return a.Status().Stats.Vanished > 0 })
				}
				b = fixture.Start(t, net, "b", collectQuickly, dir)
				ledger["late"] = true
				ledger.settle(t, a, b)

				// The new process votes, even after the transport has forgotten it.
				net.Partition([]string{"b"})
				a.Delete(t, "late")
				time.Sleep(time.Minute)
				if collected(a) {
					t.Error("one of two voters collected a tombstone")
				}
			})
		})
	}
}

// Excluding the node that left would not restore the majority, and would keep its restart from doing so.
func TestRestartAfterLateLeaveRestoresMajority(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, ledger := delayedNetwork(0), keyLedger{}
		all := ledger.startWriters(t, net, 3)
		net.Crash("n2")
		net.DetectFailures()
		leaveLate(t, 0, all[1])
		ledger.delete(t, all[0], "n0")
		time.Sleep(time.Minute)
		if collected(all[0]) {
			t.Error("n0 collected a tombstone, although n2 may be running")
		}
		ledger.settle(t, all[0], fixture.Start(t, net, "n1", collectQuickly))
	})
}

// The only node that knows of a collected delete leaves while it repairs a node that still has the value.
func TestLateLeaveKeepsCollectedDelete(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, ledger, dir := delayedNetwork(0), keyLedger{}, fixture.Dir(t.TempDir())
		all := ledger.startWriters(t, net, 2, fixture.NoReserve)
		stale, other := all[0], all[1]
		informed := fixture.Start(t, net, "informed", collectQuickly, fixture.NoReserve, dir)
		ledger.settle(t, stale, other, informed)
		net.Partition([]string{stale.Name})
		ledger.delete(t, informed, "n0")
		ledger.settle(t, other, informed)
		fixture.Must(t, other.Leave(t.Context()))

		net.SetFaults(memnet.Faults{MinDelay: 200 * time.Millisecond, MaxDelay: 200 * time.Millisecond})
		net.Heal()
		fixture.Eventually(t, time.Minute, "the repair begins", func() bool { return !stale.Status().Clean })
		leaveLate(t, 0, informed)
		time.Sleep(time.Minute)
		if ledger.diff(stale) == "" {
			t.Fatal("the repair ended before the departure")
		}
		if stale.Status().Clean {
			t.Error("a clean node shows the deleted key")
		}
		ledger.settle(t, stale, fixture.Start(t, net, "informed", collectQuickly, fixture.NoReserve, dir))
	})
}

// A report that arrives after its author has left must not hold up collection for RemoveAfter.
func TestLateLeaveOvertakesReport(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := delayedNetwork(0)
		reportOften := func(c *gossip.Config) { c.ReportInterval = 100 * time.Millisecond }
		a, b := fixture.Start(t, net, "a", reportOften), fixture.Start(t, net, "b", reportOften)
		a.Set(t, "k", "v")
		time.Sleep(time.Minute)
		net.SetLink("b", "a", memnet.Faults{MinDelay: 4 * time.Second, MaxDelay: 4 * time.Second})
		a.Delete(t, "k")
		time.Sleep(3900 * time.Millisecond)
		leaveLate(t, 0, b)
		time.Sleep(5 * time.Second)
		a.Set(t, "k", "v")
		a.Delete(t, "k")
		awaitCollection(t, a)
	})
}
