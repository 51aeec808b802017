//go:build long || race

// CI runs these tests only with the race detector.

package group_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// slowDown gives all paths a round trip of 80 ms, and limits the line of one node.
func (c *cluster) slowDown(name string, bitsPerSecond int64) {
	c.net.SetFaults(memnet.Faults{MinDelay: 40 * time.Millisecond, Calls: true})
	c.net.SetBandwidth(name, bitsPerSecond)
}

// fillLarge writes n values of 10 kB.
func fillLarge(t *testing.T, m *model.Map[string], n int) {
	t.Helper()
	for i := range n {
		fixture.Must(t, m.Set(t.Context(), fmt.Sprint(i), strings.Repeat("v", 10_000)))
	}
}

// While a member fetches many groups, a write in another one is confirmed promptly, and their holder can leave.
func TestFetchesShareSlowLink(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const shards, keys = 12, 150
		a, b := c.start("a"), c.start("b")
		settings := a.sync("settings", inMemory)
		b.sync("settings", inMemory)
		for i := range shards {
			fillLarge(t, &a.sync(fmt.Sprint(i), inMemory).m, keys)
		}
		c.slowDown("b", 2_000_000)

		began := time.Now()
		var copies []*replica
		for i := range shards {
			copies = append(copies, b.join(fmt.Sprint(i), inMemory))
			settings.fill("k", 1)
			fixture.Must(t, settings.Confirm(within(t, 4*time.Second), gossip.All))
		}
		fixture.Must(t, a.node.Leave(t.Context()))
		for _, r := range copies {
			if got := r.m.Len(); got != keys {
				t.Errorf("group %s has %d keys, want %d", r.Name(), got, keys)
			}
		}
		if took, limit := time.Since(began), 85*time.Second; took > limit { // the values alone take 72 seconds
			t.Errorf("the transfers took %v, want at most %v", took, limit)
		}
	})
}

// The latest writes of all groups are queued ahead of the handoff's first message.
func TestLeaveBehindLiveUpdates(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const groups, keys = 10, 6
		a, b := c.start("a"), c.start("b")
		receivers := map[*replica]*replica{}
		for i := range groups {
			writer := a.sync(fmt.Sprint(i), inMemory)
			receivers[writer] = b.sync(fmt.Sprint(i), inMemory)
		}
		c.slowDown("a", 128_000)
		for writer := range receivers {
			fillLarge(t, &writer.m, keys)
		}
		fixture.Must(t, a.node.Leave(t.Context()))
		for _, r := range receivers {
			if got := r.m.Len(); got != keys {
				t.Errorf("group %s has %d keys, want %d", r.Name(), got, keys)
			}
		}
	})
}

// The entry of the successor follows an import into the parents.
func TestLeaveWaitsForEntryBehindImport(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a"), c.start("b")
		want := a.sync("g", inMemory).fill("k", 10)
		b.awaitMembers("g", "a+*")
		c.slowDown("a", 1_000_000)
		var imported model.Map[string]
		fixture.Must(t, b.node.Attach("imported", &imported))
		fillLarge(t, &imported, 300)
		successor := b.joinNow("g", inMemory)
		fixture.Must(t, a.node.Leave(t.Context()))
		successor.mustHave(want)
	})
}

// Flow control holds up the parent's writes for longer than Join waits for its entry.
func TestJoinWhileParentIsThrottled(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		c.start("b")
		c.slowDown("a", 256_000)
		var imported model.Map[string]
		fixture.Must(t, a.node.Attach("imported", &imported))
		var writers sync.WaitGroup
		defer writers.Wait()
		ctx := within(t, time.Minute)
		for writer := range 100 {
			writers.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					_ = imported.Set(ctx, fmt.Sprint(writer, "/", i), strings.Repeat("v", 10_000)) // it fails only at the end
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
		time.Sleep(20 * time.Second)
		began := time.Now()
		a.joinNow("g", inMemory)
		if took := time.Since(began); took > time.Second {
			t.Errorf("Join took %v, want at most a second", took)
		}
	})
}

// The only holder hands off while x is cut off. Afterward, x learns of the departure long before it learns of the
// successor, whose entry is queued behind a large import in the parent cluster.
func TestDepartureOvertakesSuccessor(t *testing.T) {
	for name, joinsEarly := range map[string]bool{"join before the departure": true, "join after the departure": false} {
		t.Run(name, func(t *testing.T) {
			inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
				a, b, x := c.start("a"), c.start("b"), c.start("x")
				holder := a.sync("g", cfg)
				want := holder.fill("k", 10)
				x.awaitMembers("g", "a+*")
				c.net.Partition([]string{"x"})
				x.awaitMembers("g", "a*")
				var newcomer *replica
				if joinsEarly {
					newcomer = x.join("g", cfg)
				}

				var small, imported model.Map[string]
				fixture.Must(t, a.node.Attach("small", &small))
				for i := range 1000 { // the writer with the most missing updates is sent first
					fixture.Must(t, small.Set(t.Context(), fmt.Sprint(i), "v"))
				}
				fixture.Must(t, b.node.Attach("imported", &imported))
				fillLarge(t, &imported, 300)
				b.sync("g", cfg)
				a.awaitMembers("g", "a+* b+*")
				fixture.Must(t, holder.Leave(within(t, time.Minute)))

				c.slowDown("x", 1_000_000)
				c.net.Partition()
				if joinsEarly {
					x.awaitMembers("g", "x+")
				} else {
					x.awaitMembers("g", "")
					newcomer = x.joinNow("g", cfg)
				}
				fixture.Must(t, newcomer.Synced(within(t, 5*time.Minute)))
				newcomer.mustHave(want)
			})
		})
	}
}

// A holder hands off before it sees its successor listed as a holder, and joins again while the successor is down.
func TestFormerHolderWaitsForSuccessor(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		a, b, x := c.start("a"), c.start("b"), c.start("x")
		holder := a.sync("g", cfg)
		want := holder.fill("k", 10)
		b.awaitMembers("g", "a+*")
		c.slowDown("a", 200_000)
		b.joinNow("g", cfg)
		a.awaitMembers("g", "a+* b+")
		var imported model.Map[string]
		fixture.Must(t, b.node.Attach("imported", &imported))
		fillLarge(t, &imported, 300)
		x.awaitMembers("g", "a+* b+*")
		fixture.Must(t, holder.Leave(within(t, time.Minute)))

		c.net.Partition([]string{"b"})
		a.awaitMembers("g", "b")
		again := a.joinNow("g", cfg)
		if err := again.Synced(within(t, time.Minute)); err == nil {
			t.Fatal("the copy is synced although the only holder is unreachable")
		}
		c.net.Partition()
		fixture.Must(t, again.Synced(within(t, 30*time.Minute)))
		again.mustHave(want)
	})
}
