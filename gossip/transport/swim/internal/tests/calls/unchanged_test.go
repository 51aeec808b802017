//go:build long || race

package calls

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func setUnchanged(ctx context.Context, m *model.Map[string], key string) error {
	value, _ := m.Get(key)
	return m.Edit(ctx, func(e *model.MapEdit[string]) error { return e.Set(key, value) })
}

// A call that writes nothing waits only for the keys that it relies on.
func TestOtherKeysDoNotWait(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		a := c.a
		a.disk.Hang()
		for i := range 1000 {
			c.b.must(c.b.m.Set(background, fmt.Sprint("busy", i), "new"))
		}
		c.b.must(c.b.set.Add(background, "k", "busy"))
		c.b.must(c.b.counter.Add(background, "busy", 1))
		c.b.must(c.b.register.Set(background, "busy", "new"))
		c.settle()

		ctx := c.limited()
		c.wantError("unchanged Edit", setUnchanged(ctx, &a.m, "k"), nil)
		c.wantError("unchanged CompareAndSet", a.m.CompareAndSet(ctx, "k", "old", "old"), nil)
		c.wantError("Set.Remove", a.set.Remove(ctx, "k", "absent"), nil)
		c.wantError("Counter.Reset", a.counter.Reset(ctx, "absent"), nil)
		c.wantError("Register.Delete", a.register.Delete(ctx, "absent"), nil)
		c.wantError("failed Create", a.m.Create(ctx, "busy0", "other"), model.ErrExists)
		c.wantError("failed CompareAndSet", a.m.CompareAndSet(ctx, "busy0", "old", "other"), model.ErrChanged)
		c.wantError("the deadline", ctx.Err(), nil)

		c.wantError("unchanged Edit of an unstored key", setUnchanged(ctx, &a.m, "busy0"), gossip.ErrNotDurable)
	}, mapSubject, setSubject, counterSubject, registerSubject)
}

// The node keeps track of only so many unstored keys. The later ones must still wait.
func TestManyUnstoredKeys(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const keys = 10_000
		c.a.disk.Hang()
		for i := range keys / 1000 {
			c.b.must(c.b.m.Edit(background, func(e *model.MapEdit[string]) (err error) {
				for j := 0; j < 1000 && err == nil; j++ {
					err = e.Set(fmt.Sprint(1000*i+j), "new")
				}
				return err
			}))
		}
		c.a.must(c.a.Await(t.Context(), c.b.Token()))

		for _, key := range []int{0, keys / 2, keys - 1} {
			c.wantError(fmt.Sprint("key ", key), setUnchanged(c.limited(), &c.a.m, fmt.Sprint(key)), gossip.ErrNotDurable)
		}
	}, mapSubject)
}

func TestUnchangedAfterReattaching(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		c.a.disk.Hang()
		c.wantError("Set", c.a.m.Set(c.limited(), "k", "new"), gossip.ErrNotDurable)

		var again model.Map[string]
		c.a.must(c.a.Detach("map"))
		c.a.must(c.a.Attach("map", &again))
		c.wantError("Edit", setUnchanged(c.limited(), &again, "k"), gossip.ErrNotDurable)
	}, mapSubject)
}

// A disk that has recovered has the changes that it failed to store, so they cause no more waits.
func TestUnchangedAfterDiskRecovers(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		c.a.disk.Fail(syscall.EIO)
		c.wantError("Set", c.a.m.Set(c.limited(), "k", "new"), gossip.ErrNotDurable)
		c.a.disk.Fail(nil)
		time.Sleep(time.Minute)

		c.a.disk.Hang()
		c.wantError("Set of another key", c.a.m.Set(c.limited(), "other", "new"), gossip.ErrNotDurable)
		c.wantError("Edit", setUnchanged(c.limited(), &c.a.m, "k"), nil)

		restarted := c.afterCrash()
		mapSubject.open(restarted)
		if got, _ := restarted.m.Get("k"); got != "new" {
			c.t.Errorf("after a crash, the value is %q, want the one that Edit has relied on", got)
		}
	}, mapSubject)
}

// One node also truncates the events of the nodes that are gone.
func TestUnchangedTruncationOfRemovedNode(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.a.must(c.a.log.Truncate(background, 0))
		c.b.must(c.b.Leave(background))
		time.Sleep(25 * time.Minute)
		if got := c.a.log.Len(); got != 1 {
			t.Fatalf("the log has %d events, want that of the other node", got)
		}

		c.a.disk.Hang()
		c.wantError("first", c.a.log.Truncate(c.limited(), 0), gossip.ErrNotDurable)
		c.wantError("repeated", c.a.log.Truncate(c.limited(), 0), gossip.ErrNotDurable)
	}, logSubject)
}
