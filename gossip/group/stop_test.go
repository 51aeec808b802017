//go:build long || race

package group_test

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// An orderlyStop stops a process, and keeps the data of its groups.
type orderlyStop func(h *host) error

func leave(h *host) error        { return h.node.Leave(within(h.t, time.Minute)) }
func decommission(h *host) error { return h.node.Decommission(within(h.t, time.Minute)) }

// withEachStop runs a test for each way to stop, and each kind of group. Calls are slow, so recent writes
// are still in flight.
func withEachStop(t *testing.T, f func(t *testing.T, c *cluster, cfg group.Config, stop orderlyStop)) {
	for name, stop := range map[string]orderlyStop{
		"Leave":           leave,
		"Decommission":    decommission,
		"Close and Leave": func(h *host) error { return errors.Join(h.Close(), leave(h)) },
		"HandOff and Leave": func(h *host) error {
			return errors.Join(h.node.HandOff(within(h.t, time.Minute)), leave(h))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
				c.net.SetFaults(memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 2 * time.Millisecond})
				c.options = []fixture.Option{fixture.Calls{PerByte: time.Microsecond}.Use}
				f(t, c, cfg, stop)
			})
		})
	}
}

// Each member stops as soon as its replacement has joined, which it does not know yet.
func TestStopHandsOff(t *testing.T) {
	withEachStop(t, func(t *testing.T, c *cluster, cfg group.Config, stop orderlyStop) {
		old, want := c.start("a"), map[string]string{}
		r := old.sync("g", cfg)
		for _, name := range []string{"b", "c"} {
			next := c.start(name)
			maps.Copy(want, r.fill(name, 50))
			replacement := next.join("g", cfg)
			fixture.Must(t, stop(old))
			wantError(t, "Err", r.Err(), gossip.ErrClosed)
			replacement.mustHave(want)
			fixture.Must(t, replacement.Synced(within(t, time.Second)))
			old, r = next, replacement
		}
	})
}

func checkScaleDown(t *testing.T, c *cluster, cfg group.Config, stop orderlyStop) {
	var stops []func() error
	var r *replica
	for _, name := range []string{"a", "b", "c", "d"} {
		h := c.start(name)
		r = h.sync("g", cfg)
		r.fill("k", 1)
		stops = append(stops, func() error { return stop(h) })
	}
	time.Sleep(time.Minute)
	fixture.Must(t, errors.Join(concurrently(stops[:2]...)...))
	fixture.Must(t, errors.Join(r.m.Delete(t.Context(), "k0"), r.Confirm(within(t, time.Minute), gossip.All)))
	fixture.Eventually(t, 5*time.Minute, "the others collect", r.hasCollected)

	if away := r.Status().Reserve.Nodes; !cfg.Stored && len(away) > 0 {
		t.Errorf("the reserve serves %q, which have no copies to return with", away)
	}
}

func TestLeaveReportsLostGroup(t *testing.T) {
	for _, closesHost := range []bool{false, true} {
		inCluster(t, func(t *testing.T, c *cluster) {
			a, b := c.start("a"), c.start("b")
			a.sync("lost", inMemory).fill("k", 1)
			a.sync("empty", inMemory)
			a.sync("kept", stored).fill("k", 1)
			if closesHost {
				fixture.Must(t, a.Close())
			}
			err := leave(a)
			wantError(t, "Leave", err, gossip.ErrNotHandedOver, group.ErrLastMember)
			if text := err.Error(); !strings.Contains(text, `"lost"`) || strings.Count(text, "group ") != 1 {
				t.Errorf("Leave returns %q, want it to name only the lost group", text)
			}
			b.sync("last", inMemory).fill("k", 1)
			fixture.Must(t, leave(b)) // the cluster ends
		})
	}
}

func TestFailedDecommissionKeepsRunning(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a"), c.start("b")
		shared, alone := a.sync("shared", stored), a.sync("alone", stored)
		other := b.sync("shared", stored)
		fixture.Must(t, a.sync("closed", stored).Close())
		want := alone.fill("k", 1)
		wantLeft := func(texts ...string) {
			t.Helper()
			err := decommission(a)
			wantError(t, "Decommission", err, gossip.ErrNotHandedOver)
			for _, text := range texts {
				if !strings.Contains(err.Error(), text) || len(a.Stored()) != 3 {
					t.Fatalf("Decommission returns %q and leaves %q, want %q and all groups", err, a.Stored(), text)
				}
			}
		}
		wantLeft(`"alone": this node is the last`, `"closed" is stored, but is not running`)
		other.await(shared.fill("still writable", 1))
		fixture.Must(t, other.Leave(within(t, time.Minute))) // a takes handoffs again
		b.sync("shared", stored)

		a.sync("closed", stored)
		volatile := b.sync("alone", inMemory)
		wantLeft(`member "b" keeps the data only in memory`)
		fixture.Must(t, volatile.Close())
		b.join("alone", stored)
		fixture.Must(t, decommission(a))
		b.awaitMembers("alone", "b+*")
		if got := files(t, c.dirs["a"]); got != nil {
			t.Errorf("after Decommission, a has the files %q", got)
		}
		b.crash()
		c.start("b").sync("alone", stored).mustHave(want)
	})
}

// The node's own data must reach another disk too.
func TestDecommissionFlushesReceiver(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, disk := fixture.Start(t, c.net, "a", fixture.Dir(t.TempDir())), new(watchedDisk)
		a.Set(t, "k", "first")
		wantError(t, "Decommission alone", a.Decommission(t.Context()), gossip.ErrNotHandedOver)
		fixture.Start(t, c.net, "in-memory")
		wantError(t, "Decommission", a.Decommission(within(t, 10*time.Second)), gossip.ErrNotHandedOver, context.DeadlineExceeded)
		fixture.Start(t, c.net, "b", fixture.Dir(t.TempDir()), disk.use)
		a.Set(t, "k", "second")
		if fixture.Must(t, a.Decommission(within(t, time.Minute))); !disk.hasSynced("second") {
			t.Error("a is gone, but b has not synced its data")
		}
	})
}

func TestNodeCloseWaitsForGroups(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, disk := c.start("a"), new(watchedDisk)
		r := a.sync("g", disk.config())
		disk.full.Store(true)
		_ = r.m.Set(t.Context(), "k", "v") // it may notice the failure
		wantError(t, "Close", a.node.Close(), gossip.ErrNotDurable)
		wantError(t, "Err", r.Err(), gossip.ErrClosed)
	})
}

func TestLeaveToMemberBehindNAT(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{fixture.Calls{Silent: []string{"edge"}}.Use}
		a, b, edge := c.start("a").sync("g", stored), c.start("b").sync("g", stored), c.start("edge").sync("g", stored)
		want := a.fill("k", 10)
		fixture.Must(t, errors.Join(a.Leave(within(t, 2*time.Second)), b.Leave(within(t, 2*time.Second))))
		edge.mustHave(want)
	})
}

func TestLeaveBesideAFailingDisk(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		disk := &watchedDisk{fullAt: "value of k"}
		a, b := c.start("a").sync("g", stored), c.start("b").sync("g", stored)
		c.start("sick").sync("g", disk.config())
		want := a.fill("k", 10)
		fixture.Must(t, a.Leave(within(t, 2*time.Second)))
		b.mustHave(want)
	})
}

// A node that has restarted in a partition remembers its members, so it knows that the cluster is not ending.
func TestLeaveAfterRestartInPartition(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.start("b")
		c.options = []fixture.Option{fixture.Dir(t.TempDir())}
		a := c.start("a")
		a.sync("g", inMemory)
		time.Sleep(time.Minute)
		a.crash()
		c.net.Partition([]string{"a"})
		a = c.start("a")
		a.sync("g", inMemory).fill("k", 1)
		wantError(t, "Leave", leave(a), gossip.ErrNotHandedOver)
	})
}

func TestCollectsAfterRestartWithoutCopy(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		a.sync("g", inMemory).fill("k", 1)
		r := c.start("b").sync("g", inMemory)
		time.Sleep(time.Minute)
		a.crash()
		c.start("a")
		fixture.Must(t, r.m.Delete(t.Context(), "k0"))
		fixture.Eventually(t, 5*time.Minute, "b collects", func() bool { return r.Status().Spaces[0].Tombstones == 0 })
	})
}

// The network fails after the handoff, so the other member still lists the erased copy.
func TestDecommissionReportsStaleEntries(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.net.SetFaults(memnet.Faults{MinDelay: time.Millisecond, MaxDelay: time.Millisecond})
		a := c.start("a")
		r := a.sync("g", stored)
		c.start("b").sync("g", stored)
		go func() {
			<-r.Done()
			c.net.Partition([]string{"a"})
		}()
		if err := decommission(a); err == nil || !strings.Contains(err.Error(), "Forget") || errors.Is(err, gossip.ErrNotHandedOver) {
			t.Errorf("Decommission returns %v, want the advice to call Forget", err)
		}
	})
}

// Groups share their connections, so the progress of one keeps the handoffs of the others alive.
func TestLeaveWaitsWhileAnyGroupAdvances(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{fixture.Calls{PerByte: 100 * time.Microsecond}.Use}
		a, b := c.start("a"), c.start("b")
		small := group.Config{Node: gossip.Config{Window: 8 << 10, Budget: 8 << 10, Flow: gossip.FlowOff}}
		waiting, receiver := a.sync("waiting", inMemory), b.sync("waiting", inMemory)
		large := a.sync("large", small)
		for i := range 200 {
			fixture.Must(t, large.m.Set(t.Context(), strconv.Itoa(i), strings.Repeat("v", 1000)))
		}
		b.join("large", small)
		time.AfterFunc(8*time.Second, receiver.DropMessages())
		want := waiting.fill("k", 1)
		fixture.Must(t, a.node.Leave(t.Context()))
		receiver.mustHave(want)
	})
}
