//go:build long || race

package group_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// retire retires a node on the parent as soon as its failure has been detected.
func (h *host) retire(node string) {
	h.t.Helper()
	fixture.Eventually(h.t, time.Minute, "Retire succeeds", func() bool { return h.node.Retire(h.t.Context(), node) == nil })
}

func removeAfter(d time.Duration) fixture.Option {
	return func(cfg *gossip.Config) { cfg.RemoveAfter = d }
}

func TestGivesUpRetiredCopy(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, tc := range map[string]struct {
		parent, own time.Duration
		others      []string
	}{
		"defaults":              {},
		"long parent":           {parent: 24 * time.Hour},
		"long parent, majority": {parent: 24 * time.Hour, others: []string{"c"}},
		"long group, majority":  {own: 24 * time.Hour, others: []string{"c"}},
		"short parent":          {parent: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.options = append(c.options, removeAfter(tc.parent))
				cfg := group.Config{Node: gossip.Config{RemoveAfter: tc.own}}
				a, b := c.start("a"), c.start("b")
				r := a.sync("g", cfg)
				r.await(b.sync("g", cfg).fill("k", 1))
				for _, other := range tc.others {
					c.start(other).sync("g", cfg)
				}
				time.Sleep(time.Minute)
				b.crash()
				a.retire("b")
				fixture.Must(t, r.m.Delete(t.Context(), "k0"))

				hasCollected := func() bool { return r.Status().Spaces[0].Tombstones == 0 }
				time.Sleep(10*time.Minute - 5*time.Second)
				if hasCollected() {
					t.Fatal("the group held its tombstone for less than ten minutes")
				}
				fixture.Must(t, r.Confirm(within(t, 6*time.Second), gossip.All))
				fixture.Eventually(t, time.Minute, "the group collects", hasCollected)
			})
		})
	}
}

func TestOnlyHolderIsRetired(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		c.options = append(c.options, removeAfter(24*time.Hour))
		a, x := c.start("a"), c.start("x")
		a.sync("g", cfg).fill("k", 1)
		x.awaitMembers("g", "a+*")
		a.crash()
		x.retire("a")

		err := x.join("g", cfg).Synced(within(t, 10*time.Minute+5*time.Second))
		if isWaiting := err != nil; isWaiting != cfg.Stored {
			t.Errorf("Synced returns %v, want an error only for a stored copy", err)
		}
	})
}

// A node that joins during c's second outage has never met the incarnation in which c returned.
func TestOldRetirementKeepsDeletes(t *testing.T) {
	testutil.SkipIfShort(t)
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = append(c.options, removeAfter(24*time.Hour))
		a := c.start("a")
		near := a.sync("g", inMemory)
		c.start("b").sync("g", inMemory)
		far := c.start("c").sync("g", inMemory)
		far.await(near.fill("k", 1))
		time.Sleep(10 * time.Second)

		c.net.Partition([]string{"c"})
		a.retire("c")
		c.net.Heal()
		time.Sleep(time.Minute)

		c.net.Partition([]string{"c"})
		fixture.Must(t, far.m.Set(t.Context(), "k0", "stale"))
		time.Sleep(time.Minute)
		fixture.Must(t, near.m.Delete(t.Context(), "k0"))
		c.start("d").join("g", inMemory)
		time.Sleep(15 * time.Minute)
		c.net.Heal()
		time.Sleep(2 * time.Minute)

		for name, r := range map[string]*replica{"a": near, "c": far} {
			if value, ok := r.m.Get("k0"); ok {
				t.Errorf("%s has the deleted key, with the value %q", name, value)
			}
		}
	})
}
