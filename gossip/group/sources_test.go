//go:build long || race

// CI runs these tests only with the race detector.

package group_test

import (
	"context"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

const fetchedKeys = 300

// interruptFetch returns a new copy that has a part of the data of a, and receives no more until resume is
// called. By then, b is a holder too.
func interruptFetch(c *cluster, cfg group.Config, a, b, newcomer *host) (r *replica, resume func()) {
	fillLarge(c.t, &a.sync("g", cfg).m, fetchedKeys)
	c.slowDown(newcomer.name, 1_000_000)
	r = newcomer.join("g", cfg)
	fixture.Eventually(c.t, time.Minute, "the fetch begins", func() bool { return r.m.Len() > 0 })
	resume = r.DropMessages()
	b.sync("g", cfg)
	newcomer.awaitMembers("g", "a+* b+* x+")
	return r, resume
}

// The source of a fetch hands off to a successor, which is then lost.
func TestForgetSuccessorOfSource(t *testing.T) {
	for name, leave := range map[string]func(context.Context, *host) error{
		"Group.Leave":  func(ctx context.Context, h *host) error { return h.Group("g").Leave(ctx) },
		"Decommission": func(ctx context.Context, h *host) error { return h.node.Decommission(ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
				a, b, x := c.start("a"), c.start("b"), c.start("x")
				r, resume := interruptFetch(c, cfg, a, b, x)
				fixture.Must(t, x.Forget(t.Context(), "g", "earlier")) // it does not accept a later loss
				fixture.Must(t, leave(within(t, time.Minute), a))
				x.awaitMembers("g", "b+* x+")
				b.crash()
				time.Sleep(time.Minute)
				resume()
				wantError(t, "Synced before Forget", r.Synced(within(t, 30*time.Minute)), gossip.ErrStalled)
				fixture.Must(t, x.Forget(t.Context(), "g", "b"))
				fixture.Must(t, r.Synced(within(t, time.Minute)))
			})
		})
	}
}

// Forgetting one holder does not give up another that is only unreachable, even once its entry has expired.
func TestForgetKeepsUnreachableSource(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		a, b, x := c.start("a"), c.start("b"), c.start("x")
		r, resume := interruptFetch(c, cfg, a, b, x)
		c.net.Partition([]string{"a"})
		b.crash()
		x.awaitMembers("g", "a* b* x+")
		resume()
		for range 2 {
			fixture.Must(t, x.Forget(t.Context(), "g", "b"))
			wantError(t, "Synced", r.Synced(within(t, 15*time.Minute)), gossip.ErrStalled)
		}
		c.net.Partition()
		fixture.Must(t, r.Synced(within(t, 5*time.Minute)))
		if got := r.m.Len(); got != fetchedKeys {
			t.Errorf("the copy is synced with %d keys, want %d", got, fetchedKeys)
		}
	})
}

// The only holder is lost during a fetch, after it has told the new copy of an earlier writer. That writer's node
// runs without a copy, so it must not count toward the majority that the new copy needs to become clean.
func TestCleanWithoutFormerWriter(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, x := c.start("a"), c.start("b"), c.start("x")
		writer := a.sync("g", inMemory)
		fillLarge(t, &writer.m, fetchedKeys)
		holder := b.sync("g", inMemory)
		fillLarge(t, &holder.m, fetchedKeys/2) // the overwritten values make a partial copy dirty
		fixture.Must(t, writer.Close())
		x.awaitMembers("g", "b+*")
		c.slowDown("x", 1_000_000)
		r := x.join("g", inMemory)
		fixture.Eventually(t, time.Minute, "the copy is dirty", func() bool { return !r.Status().Clean })
		b.crash()
		x.awaitMembers("g", "b* x+")
		fixture.Must(t, x.Forget(t.Context(), "g", "b"))
		fixture.Must(t, r.Synced(within(t, time.Minute)))
		fixture.Eventually(t, 5*time.Minute, "the copy is clean", func() bool { return r.Status().Clean })
	})
}

// The only holder restarts without its copy during a fetch. The new copy is partial, so only Forget makes it synced.
func TestSourceRestartsWithoutCopy(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, x := c.start("a"), c.start("x")
		fillLarge(t, &a.sync("g", inMemory).m, fetchedKeys)
		c.slowDown("x", 1_000_000)
		r := x.join("g", inMemory)
		fixture.Eventually(t, time.Minute, "the fetch begins", func() bool { return r.m.Len() > 0 })
		resume := r.DropMessages()
		a.crash()
		c.start("a")
		x.awaitMembers("g", "x+")
		resume()
		wantError(t, "Synced before Forget", r.Synced(within(t, 5*time.Minute)), context.DeadlineExceeded)
		fixture.Must(t, x.Forget(t.Context(), "g", "a"))
		fixture.Must(t, r.Synced(within(t, time.Minute)))
		x.awaitMembers("g", "x+*")
	})
}

// A partial copy gives up its sources only if they were in memory, and the parent has retired all.
func TestSourcesAreRetired(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		a, b, x := c.start("a"), c.start("b"), c.start("x")
		r, resume := interruptFetch(c, cfg, a, b, x)
		a.crash()
		b.crash()
		x.retire("a")
		resume()
		wantError(t, "Synced", r.Synced(within(t, 15*time.Minute)), gossip.ErrStalled)
		time.Sleep(5 * time.Minute)
		if r.Status().Synced {
			t.Fatal("the copy is synced, although b may return")
		}

		x.retire("b")
		time.Sleep(time.Minute)
		if synced := r.Status().Synced; synced == cfg.Stored {
			t.Errorf("Synced = %t, want %t", synced, !cfg.Stored)
		}
	})
}

// A node that leaves retires itself, but that accepts no loss: its successor may still return.
func TestSourceLeavesForUnseenSuccessor(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, x := c.start("a"), c.start("b"), c.start("x")
		c.start("y")
		c.start("z")
		fillLarge(t, &a.sync("g", inMemory).m, fetchedKeys)
		c.slowDown("x", 1_000_000)
		r := x.join("g", inMemory)
		fixture.Eventually(t, time.Minute, "the fetch begins", func() bool { return r.m.Len() > 0 })

		c.net.Partition([]string{"x"})
		time.Sleep(time.Minute)
		b.sync("g", inMemory)
		fixture.Must(t, a.node.Leave(within(t, time.Minute)))

		// The entry of b expires before x can see it.
		c.net.Partition([]string{"x"}, []string{"b"})
		time.Sleep(12 * time.Minute)
		c.net.Partition([]string{"b"})
		time.Sleep(5 * time.Minute)
		if r.Status().Synced {
			t.Fatalf("the copy is synced with %d of %d keys", r.m.Len(), fetchedKeys)
		}

		c.net.Partition()
		fixture.Eventually(t, 5*time.Minute, "the copy is synced", func() bool { return r.Status().Synced })
		if got := r.m.Len(); got != fetchedKeys {
			t.Errorf("the copy is synced with %d keys, want %d", got, fetchedKeys)
		}
	})
}

// Two new copies lose all holders, so they can neither become synced nor repair each other.
func TestStrandedCopyNamesForget(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, x, y := c.start("a"), c.start("b"), c.start("x"), c.start("y")
		fillLarge(t, &a.sync("g", inMemory).m, fetchedKeys)
		holder := b.sync("g", inMemory)
		fillLarge(t, &holder.m, fetchedKeys/2) // the overwritten values make a partial copy dirty
		token := holder.Token()
		c.slowDown("x", 1_000_000)
		r := x.join("g", inMemory)
		fixture.Eventually(t, time.Minute, "the copy is dirty", func() bool { return !r.Status().Clean })
		a.crash()
		b.crash()
		y.join("g", inMemory)
		time.Sleep(15 * time.Minute)

		wantText(t, "Synced", r.Synced(within(t, 15*time.Minute)), "no live member is synced", "Host.Forget")
		wantText(t, "Await", r.Await(within(t, time.Minute), token), "cannot verify the token yet")

		fixture.Must(t, x.Forget(t.Context(), "g", "a"))
		fixture.Must(t, x.Forget(t.Context(), "g", "b"))
		fixture.Eventually(t, time.Minute, "the copy is synced", func() bool { return r.Status().Synced })
	})
}
