//go:build long

package split

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// inEachRole runs a script with two nodes on different sides. The side of the first is smaller, equal, or larger.
func inEachRole(t *testing.T, script func(c *cluster, a, b *node)) {
	for name, sizes := range map[string][]int{"smaller": {1, 2}, "equal": {1, 1}, "larger": {2, 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, false, sizes...)
				script(c, c.sides[0][0], c.sides[1][0])
			})
		})
	}
}

// Each side keeps its deletes in a reserve for the side that it has excluded.
func TestDeleteWinsOverExcludedSide(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := (&cluster{t: t, hasReserve: true}).startSides(1, 2)
		a, b := c.sides[0][0], c.sides[1][0]
		c.put(a, b.name)
		c.put(b, a.name)
		time.Sleep(time.Second)

		c.split()
		c.put(a, b.name)
		c.put(b, a.name)
		time.Sleep(time.Second)
		c.remove(a, a.name)
		c.remove(b, b.name)
		c.settle()
		c.heal()

		for _, kind := range []string{"map", "group"} {
			if got := a.bags[kind].items(c.ctx()); len(got) > 0 {
				t.Errorf("the %s has %q, want no keys", kind, got)
			}
		}
	})
}

// Without the reserve, a collected delete cannot remove a write that it has not seen, even an
// earlier one.
func TestUnseenWriteOutlivesDelete(t *testing.T) {
	inEachRole(t, func(c *cluster, a, b *node) {
		c.put(b, "earlier")
		c.put(b, "later")
		time.Sleep(time.Second)
		c.split()
		c.put(b, "earlier")
		time.Sleep(time.Second)
		c.remove(a, "earlier")
		c.remove(a, "later")
		time.Sleep(time.Second)
		c.put(b, "later")
		c.settle()
		c.heal()
		c.checkItems([]string{"earlier", "later"})
	})
}

// Additions survive a reset and a delete on the other side.
func TestCounterKeepsUnseenAdditions(t *testing.T) {
	inEachRole(t, func(c *cluster, a, b *node) {
		want := map[string]int64{"reset": 1, "deleted": 1}
		for name := range want {
			c.must(a.hits.Add(c.ctx(), name, 100))
			c.must(b.hits.Add(c.ctx(), name, 10))
		}
		time.Sleep(time.Second)
		c.split()
		c.must(a.hits.Reset(c.ctx(), "reset"))
		c.must(a.hits.Delete(c.ctx(), "deleted"))
		time.Sleep(time.Second)
		for name := range want {
			c.must(b.hits.Add(c.ctx(), name, 1))
		}
		c.settle()
		c.heal()
		if got := maps.Collect(a.hits.All()); !maps.Equal(got, want) {
			c.t.Errorf("the counters are %v, want %v", got, want)
		}
	})
}

// An expired value is collected like a tombstone, so it no longer hides an earlier write on the other side.
func TestUnseenWriteOutlivesExpiredValue(t *testing.T) {
	inEachRole(t, func(c *cluster, a, b *node) {
		c.split()
		c.put(b, "k")
		time.Sleep(time.Second)
		c.must(a.bags["map"].(*mapBag).m.SetTTL(c.ctx(), "k", "brief", time.Second))
		c.settle()
		c.heal()
		c.checkItems([]string{"k"})
	})
}

// A node that has deleted a value does not show it again while the sides merge.
func TestDeleterNeverShowsValueAgain(t *testing.T) {
	inEachRole(t, func(c *cluster, a, b *node) {
		c.put(a, b.name)
		c.put(b, a.name)
		time.Sleep(time.Second)
		c.split()
		c.remove(a, a.name)
		c.remove(b, b.name)
		c.settle()
		c.net.SetFaults(memnet.Faults{MinDelay: 50 * time.Millisecond, MaxDelay: 50 * time.Millisecond})
		c.net.Heal()
		for range 1200 {
			time.Sleep(50 * time.Millisecond)
			for _, n := range []*node{a, b} {
				if slices.Contains(n.bags["map"].items(c.t.Context()), n.name) {
					c.t.Fatalf("%s shows the key that it deleted", n.name)
				}
			}
		}
		c.checkItems(nil)
	})
}

// A truncation deletes the other side's events too, but only those that it has seen and that are old enough.
func TestSidesTruncateEachOther(t *testing.T) {
	inEachRole(t, func(c *cluster, a, b *node) {
		c.must(b.log.Append(c.ctx(), "old"))
		time.Sleep(time.Second)
		cutoff := time.Now()
		c.must(b.log.Append(c.ctx(), "recent"))
		time.Sleep(time.Second)
		c.split()
		c.must(b.log.Append(c.ctx(), "unseen"))
		c.settle()
		c.must(a.log.TruncateBefore(c.ctx(), cutoff))
		if got := a.log.Len(); got != 1 {
			c.t.Errorf("TruncateBefore leaves %d events, want 1", got)
		}
		c.must(a.log.Truncate(c.ctx(), 0))
		c.settle()
		c.heal()
		c.checkEvents([]string{"unseen"})
	})
}

// Confirm stops counting the other side after RemoveAfter, as it does without ExcludeAfter.
func TestEachSideConfirms(t *testing.T) {
	inEachRole(t, func(c *cluster, a, b *node) {
		c.split()
		c.settle()
		for _, n := range []*node{a, b} {
			c.put(n, n.name)
			c.must(n.Confirm(c.ctx(), gossip.Majority))
		}
		token := b.Token()
		if err := a.Await(c.ctx(), token); !errors.Is(err, context.DeadlineExceeded) {
			c.t.Errorf("Await of a write on the other side = %v, want a timeout", err)
		}
		c.heal()
		c.must(a.Await(c.ctx(), token))
		c.checkItems([]string{a.name, b.name})
	})
}
