//go:build long || race

// CI runs these tests only with the race detector.

package group_test

import (
	"context"
	"maps"
	"math"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

const excludeAfter = 2 * time.Minute

func withExcludeAfter(c *gossip.Config) {
	c.RemoveAfter = time.Minute
	c.ExcludeAfter = excludeAfter
}

// The group loses its majority, although the parents keep theirs.
func TestInheritsExcludeAfter(t *testing.T) {
	for name, tc := range map[string]struct {
		node gossip.Config
		want time.Duration
	}{
		"defaults":            {gossip.Config{}, excludeAfter},
		"short RemoveAfter":   {gossip.Config{RemoveAfter: time.Second}, excludeAfter},
		"long RemoveAfter":    {gossip.Config{RemoveAfter: 5 * time.Minute}, 5 * time.Minute},
		"long ReportInterval": {gossip.Config{ReportInterval: time.Minute}, 3 * time.Minute},
		"own ExcludeAfter":    {gossip.Config{ExcludeAfter: 11 * time.Minute}, 11 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
				c.options = append(c.options, withExcludeAfter)
				cfg.Node = tc.node
				a, b := c.start("a"), c.start("b")
				c.start("outsider")
				r := a.sync("g", cfg)
				want := b.sync("g", cfg).fill("k", 3)
				r.await(want)
				b.crash()
				fixture.Must(t, r.m.Delete(t.Context(), "k0"))
				delete(want, "k0")
				time.Sleep(tc.want - time.Second)
				if r.hasCollected() {
					t.Fatalf("the group collected without a majority in less than %v", tc.want)
				}
				fixture.Eventually(t, 2*time.Minute+4*tc.node.ReportInterval, "the group collects", r.hasCollected)
				r.mustHave(want)
			})
		})
	}
}

func TestInheritedExcludeAfterIsValid(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = append(c.options, func(c *gossip.Config) {
			c.ReportInterval = time.Second
			c.RemoveAfter = 20 * time.Second
			c.ExcludeAfter = 20 * time.Second
		})
		a := c.start("a")
		a.join("defaults", inMemory)
		a.join("never removes", group.Config{Node: gossip.Config{RemoveAfter: math.MaxInt64}})
		a.join("never reports", group.Config{Node: gossip.Config{ReportInterval: math.MaxInt64 / 2}})
	})
}

func TestExcludeAfterEndsWaitForHolder(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		c.options = append(c.options, withExcludeAfter)
		fixture.NoReserve(&cfg.Node)
		a, x := c.start("a"), c.start("x")
		old := a.sync("g", cfg)
		want := old.fill("old", 3)
		x.awaitMembers("g", "a+*")
		c.net.Partition([]string{"a"})
		r := x.join("g", cfg)
		wantError(t, "Synced", r.Synced(within(t, excludeAfter-2*time.Second)), context.DeadlineExceeded)
		fixture.Must(t, r.Synced(within(t, time.Minute)))

		// Both copies collect before they meet, so each could mistake the other's keys for deleted ones.
		maps.Copy(want, r.fill("new", 3))
		for key, side := range map[string]*replica{"old0": old, "new0": r} {
			fixture.Must(t, side.m.Delete(t.Context(), key))
			delete(want, key)
			fixture.Eventually(t, 3*excludeAfter, "the copy collects", side.hasCollected)
		}
		c.net.Heal()
		time.Sleep(3 * time.Minute)
		old.mustHave(want)
		r.mustHave(want)
	})
}

func TestExcludeAfterCountsEarlierOutage(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = append(c.options, withExcludeAfter)
		a, x := c.start("a"), c.start("x")
		a.sync("g", stored)
		x.awaitMembers("g", "a+*")
		a.crash()
		time.Sleep(3 * excludeAfter)
		c.start("late").sync("g", stored)
	})
}

func TestExcludeAfterWaitsForStoppedCopyOnLiveNode(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = append(c.options, withExcludeAfter)
		a, x := c.start("a"), c.start("x")
		old := a.sync("g", stored)
		want := old.fill("k", 3)
		x.awaitMembers("g", "a+*")
		fixture.Must(t, old.Close())
		r := x.join("g", stored)
		wantError(t, "Synced", r.Synced(within(t, 3*excludeAfter)), gossip.ErrStalled)
		a.join("g", stored)
		fixture.Must(t, r.Synced(within(t, time.Minute)))
		r.mustHave(want)
	})
}

func TestExcludeAfterEndsInterruptedFetch(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		c.options = append(c.options, withExcludeAfter)
		a, b, x := c.start("a"), c.start("b"), c.start("x")
		r, resume := interruptFetch(c, cfg, a, b, x)
		a.crash()
		b.crash()
		time.Sleep(time.Minute)
		resume()
		fixture.Must(t, r.Synced(within(t, 3*excludeAfter)))
		x.awaitMembers("g", "a* b* x+*")
	})
}
