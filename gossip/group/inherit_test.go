//go:build long || race

package group_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// startThree starts a group on the nodes a, b, and c, and returns the copy on a, and the host of c.
func (c *cluster) startThree(cfg group.Config) (*replica, *host) {
	a, b, last := c.start("a"), c.start("b"), c.start("c")
	r := a.sync("g", cfg)
	b.sync("g", cfg)
	last.sync("g", cfg)
	time.Sleep(time.Minute)
	return r, last
}

// A group holds tombstones for a failed member for as long as its parent does, unless it has its own settings.
func TestInheritsRemoveAfter(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, tc := range map[string]struct {
		parent time.Duration
		node   gossip.Config
		want   time.Duration
	}{
		"longer parent":     {parent: 20 * time.Minute, want: 20 * time.Minute},
		"shorter parent":    {parent: time.Minute, want: 10 * time.Minute},
		"own shorter value": {parent: 20 * time.Minute, node: gossip.Config{RemoveAfter: time.Minute}, want: time.Minute},
		"own longer value":  {node: gossip.Config{RemoveAfter: 20 * time.Minute}, want: 20 * time.Minute},
		"own ExcludeAfter":  {parent: time.Hour, node: gossip.Config{ExcludeAfter: 15 * time.Minute}, want: 15 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.options = append(c.options, func(cfg *gossip.Config) { cfg.RemoveAfter = tc.parent })
				r, failing := c.startThree(group.Config{Node: tc.node})
				failing.crash()
				fixture.Must(t, r.m.Delete(t.Context(), "k"))
				time.Sleep(tc.want - time.Second)
				if r.hasCollected() {
					t.Fatalf("the group collected in less than %v", tc.want)
				}
				fixture.Eventually(t, 2*time.Minute, "the group collects", r.hasCollected)
			})
		})
	}
}

// A new member that started empty would not hold its tombstones for the only holder.
func TestHostInheritsRemoveAfter(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = append(c.options, func(cfg *gossip.Config) { cfg.RemoveAfter = 20 * time.Minute })
		a, x := c.start("a"), c.start("x")
		c.start("y")
		a.sync("g", inMemory).fill("k", 1)
		x.awaitMembers("g", "a+*")
		c.net.Partition([]string{"a"})
		r := x.join("g", inMemory)
		wantError(t, "Synced", r.Synced(within(t, 19*time.Minute)), context.DeadlineExceeded)
		fixture.Must(t, r.Synced(within(t, 3*time.Minute)))
	})
}

func TestInheritsDeadMargin(t *testing.T) {
	for own, wantsKept := range map[int64]bool{0: true, 1000: false} {
		inCluster(t, func(t *testing.T, c *cluster) {
			c.options = append(c.options, func(cfg *gossip.Config) { cfg.DeadMargin = 1 << 30 })
			r, failing := c.startThree(group.Config{Node: gossip.Config{DeadMargin: own}})
			failing.crash()
			for _, key := range []string{"j", "k"} {
				fixture.Must(t, r.m.SetTTL(t.Context(), key, strings.Repeat("v", 600_000), time.Second))
			}
			time.Sleep(3 * time.Minute)
			if kept := r.Status().Spaces[0].Expired > 0; kept != wantsKept {
				t.Errorf("the group's DeadMargin is %d: expired values are kept = %t, want %t", own, kept, wantsKept)
			}
		})
	}
}
