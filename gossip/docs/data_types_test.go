package docs

import (
	"context"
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

func TestSketchIsWrittenOnlyWhenItGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b")
		var a, b model.Register[Sketch]
		must(t, c.Node("a").Attach("s", &a), c.Node("b").Attach("s", &b))

		c.Partition([]string{"a"}, []string{"b"})
		must(t, flushSketch(ctx, &a, "k", Sketch{3, 1}), flushSketch(ctx, &b, "k", Sketch{1, 2}))
		c.Heal()
		c.Agree()

		// A write would replace the two siblings.
		must(t, flushSketch(ctx, &a, "k", Sketch{3, 2}))
		if got := len(a.Values("k")); got != 2 {
			t.Errorf("a flush that adds nothing leaves %d siblings, want 2", got)
		}

		must(t, flushSketch(ctx, &a, "k", Sketch{0, 0, 5}))
		c.Agree()
		if got, want := readSketch(&b, "k"), (Sketch{3, 2, 5}); got != want {
			t.Errorf("the sketch starts with %v, want %v", got[:3], want[:3])
		}
	})
}

func TestHistogramsCountEachSampleOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b")
		var a, b, restarted model.Map[Histogram]
		must(t, c.Node("a").Attach("s", &a), c.Node("b").Attach("s", &b))
		flushB := histogramFlusher(&b)
		check := func(when string, flush func(context.Context, Histogram) error, own, want Histogram) {
			t.Helper()
			must(t, flush(ctx, own), flushB(ctx, Histogram{0, 7}))
			c.Agree()
			if got := sumHistograms(&b); got != want {
				t.Errorf("%s, the sum is %v, want %v", when, got, want)
			}
		}

		flushA := histogramFlusher(&a)
		check("at first", flushA, Histogram{1}, Histogram{1, 7})
		check("after more samples", flushA, Histogram{2, 1}, Histogram{2, 8})

		must(t, c.Node("a").Close(), c.Join("a").Attach("s", &restarted))
		flushA = histogramFlusher(&restarted)
		check("after a restart", flushA, Histogram{10}, Histogram{12, 8})

		time.Sleep(11 * time.Minute)
		check("after the TTL", flushA, Histogram{10}, Histogram{10, 7})
	})
}
