//go:build long || race

package group_test

import (
	"context"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func delayOf(d time.Duration) memnet.Faults {
	return memnet.Faults{MinDelay: d, MaxDelay: d, Calls: true}
}

func TestJoinAsLastMemberLeaves(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		a, x := c.start("a"), c.start("x")
		last := a.sync("g", cfg)
		x.awaitMembers("g", "a+*")
		c.net.SetFaults(delayOf(20 * time.Millisecond))
		fixture.Must(t, last.Drop(t.Context()))
		r := x.joinNow("g", cfg)
		if r.Status().Synced {
			t.Fatal("x learned of the departure before it joined")
		}
		ctx := within(t, time.Second)
		fixture.Must(t, r.Synced(ctx))
		fixture.Must(t, r.m.Set(ctx, "k", "v"))
	})
}

// The new member learns that a has left before it learns of b, which has the data.
func TestJoinAsMemberHandsOff(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, x := c.start("a"), c.start("b"), c.start("x")
		first := a.sync("g", inMemory)
		want := first.fill("k", 3)
		time.Sleep(time.Minute)
		c.net.SetLink("x", "a", delayOf(2*time.Second))
		c.net.SetLink("x", "b", delayOf(2*time.Second))
		c.net.SetLink("b", "x", delayOf(2*time.Second))
		r := x.joinNow("g", inMemory)
		fixture.Must(t, b.joinNow("g", inMemory).Synced(t.Context()))
		a.awaitMembers("g", "a+* b+*")
		fixture.Must(t, first.Leave(t.Context()))
		fixture.Must(t, r.Synced(within(t, time.Minute)))
		r.mustHave(want)
	})
}

// No tombstone waits for the departed member, because the cleanup writes none without a majority.
func TestFreesPresenceOfDepartedMember(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		gone, r := c.start("a").sync("g", inMemory), c.start("b").sync("g", inMemory)
		var own, seen model.Presence[string]
		fixture.Must(t, gone.Attach("p", &own))
		fixture.Must(t, r.Attach("p", &seen))
		fixture.Must(t, own.Set(t.Context(), "v"))
		want := gone.fill("k", 3)
		r.await(want)
		fixture.Must(t, gone.Close())
		time.Sleep(5 * time.Minute)
		if s := r.Status().Spaces[0]; s.Space != "p" || s.Updates > 0 {
			t.Errorf("the space %q retains %d updates, want none in p", s.Space, s.Updates)
		}
		r.mustHave(want)
	})
}

func TestKeepsMemberThatMayHaveCopy(t *testing.T) {
	mustKeep := func(r *replica) {
		r.t.Helper()
		time.Sleep(2 * time.Minute)
		if n := r.Status().Retired; n > 0 {
			r.t.Errorf("%d nodes are retired, want none", n)
		}
	}
	t.Run("long partition", func(t *testing.T) {
		inCluster(t, func(t *testing.T, c *cluster) {
			a := c.start("a", func(cfg *group.HostConfig) { cfg.RemoveAfter = 20 * time.Second })
			r := a.sync("g", inMemory)
			r.await(c.start("b").sync("g", inMemory).fill("k", 1))
			c.net.Partition([]string{"a"})
			a.awaitMembers("g", "a+*")
			mustKeep(r)
			c.net.Heal()
			mustKeep(r)
		})
	})
	t.Run("host not open", func(t *testing.T) {
		inCluster(t, func(t *testing.T, c *cluster) {
			a, b := c.start("a"), c.start("b")
			a.sync("g", stored).await(b.sync("g", stored).fill("k", 1))
			time.Sleep(time.Second)
			a.crash()
			b.crash()
			a = c.start("a")
			fixture.StartBare(t, c.net, "b")
			mustKeep(a.sync("g", stored))
		})
	})
}

func TestCollectsAfterLateLeaveOfParent(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		a := c.start("a")
		gone, r := a.sync("g", cfg), c.start("b").sync("g", cfg)
		want := gone.fill("k", 3)
		r.await(want)
		wantError(t, "Leave", a.node.Leave(within(t, 0)), context.DeadlineExceeded)
		fixture.Must(t, r.m.Set(t.Context(), "deleted", "v"))
		fixture.Must(t, r.m.Delete(t.Context(), "deleted"))
		fixture.Eventually(t, 2*time.Minute, "the tombstone is collected", r.hasCollected)
		r.mustHave(want)
	})
}
