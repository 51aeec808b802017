//go:build long

package docs

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestSplitRecordIsWholeOrMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b")
		var a, b model.Map[string]
		must(t, c.Node("a").Attach("s", &a), c.Node("b").Attach("s", &b))
		must(t, reportLoad(ctx, &a, "web", "127.0.0.1", "low"))
		c.Agree()

		c.Partition([]string{"a"}, []string{"b"})
		must(t, b.Edit(ctx, func(e *model.MapEdit[string]) error {
			e.Delete("web/addr")
			e.Delete("web/load")
			return nil
		}))
		time.Sleep(time.Second)
		must(t, reportLoad(ctx, &a, "web", "127.0.0.1", "high"))
		c.Heal()
		c.Agree()
		if _, _, ok := readServer(&b, "web"); ok || b.Len() != 1 {
			t.Errorf("after the partition, found = %t with %d keys; want false with 1", ok, b.Len())
		}

		must(t, reportLoad(ctx, &a, "web", "127.0.0.1", "high"))
		c.Agree()
		if addr, load, ok := readServer(&b, "web"); addr != "127.0.0.1" || load != "high" || !ok {
			t.Errorf("after the next report, the record is %q, %q, %t; want both parts", addr, load, ok)
		}
	})
}

func TestStartedWatchSeesOnlyLaterChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, node := t.Context(), gossiptest.Start(t, "a").Node("a")
		var m, unattached model.Map[string]
		must(t, node.Attach("s", &m), m.Set(ctx, "earlier", "v"))

		var seen []string
		record := func(c model.MapChange[string]) { seen = append(seen, c.Key) }
		must(t, startWatch(ctx, &m, record))
		must(t, m.Set(ctx, "later", "v"))
		synctest.Wait()
		if want := []string{"later"}; !slices.Equal(seen, want) {
			t.Errorf("the watch saw %q, want %q", seen, want)
		}

		if startWatch(ctx, &unattached, record) == nil {
			t.Error("a watch of a map that is not attached began")
		}
	})
}

func TestResetExpiringCounterLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = time.Minute
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b")
		var a, b model.Counter
		must(t, c.Node("a").Attach("s", &a), c.Node("b").Attach("s", &b))
		must(t, b.AddTTL(ctx, "k", 5, ttl))
		c.Agree()
		want := func(when string, value int64) {
			t.Helper()
			if got := b.Value("k"); got != value {
				t.Errorf("%s, the counter is %d, want %d", when, got, value)
			}
		}

		time.Sleep(ttl / 2)
		must(t, resetExpiring(ctx, &a, "k", ttl))
		c.Agree()
		want("after the reset", 0)

		time.Sleep(3 * ttl / 4)
		want("after the other total has expired", -5) // as the manual warns

		time.Sleep(5 * time.Minute)
		want("in the end", 0)
		for _, s := range c.Node("b").Status().Spaces {
			if s.Space == "s" && s.Updates > 0 {
				t.Errorf("%d updates remain, want none", s.Updates)
			}
		}
	})
}
