//go:build long || race

package gossip_test

import (
	"context"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// These tests run the code of Example_sketch and Example_histogram through partitions and restarts.

func TestSketchIsWrittenOnlyWhenItGrows(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b")
		var a, b model.Register[Sketch]
		fixture.Must(t, c.Node("a").Attach("s", &a))
		fixture.Must(t, c.Node("b").Attach("s", &b))

		c.Partition([]string{"a"}, []string{"b"})
		fixture.Must(t, flushSketch(ctx, &a, "k", Sketch{3, 1}))
		fixture.Must(t, flushSketch(ctx, &b, "k", Sketch{1, 2}))
		c.Heal()
		c.Agree()

		// A write would replace the two siblings.
		fixture.Must(t, flushSketch(ctx, &a, "k", Sketch{3, 2}))
		if got := len(a.Values("k")); got != 2 {
			t.Errorf("a flush that adds nothing leaves %d siblings, want 2", got)
		}

		fixture.Must(t, flushSketch(ctx, &a, "k", Sketch{0, 0, 5}))
		c.Agree()
		if got, want := readSketch(&b, "k"), (Sketch{3, 2, 5}); got != want {
			t.Errorf("the sketch starts with %v, want %v", got[:3], want[:3])
		}
	})
}

func TestHistogramsCountEachSampleOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b")
		var a, b, restarted model.Map[Histogram]
		fixture.Must(t, c.Node("a").Attach("s", &a))
		fixture.Must(t, c.Node("b").Attach("s", &b))
		flushB := histogramFlusher(&b)
		check := func(when string, flush func(context.Context, Histogram) error, own, want Histogram) {
			t.Helper()
			fixture.Must(t, flush(ctx, own))
			fixture.Must(t, flushB(ctx, Histogram{0, 7}))
			c.Agree()
			if got := sumHistograms(&b); got != want {
				t.Errorf("%s, the sum is %v, want %v", when, got, want)
			}
		}

		flushA := histogramFlusher(&a)
		check("at first", flushA, Histogram{1}, Histogram{1, 7})
		check("after more samples", flushA, Histogram{2, 1}, Histogram{2, 8})

		fixture.Must(t, c.Node("a").Close())
		fixture.Must(t, c.Join("a").Attach("s", &restarted))
		flushA = histogramFlusher(&restarted)
		check("after a restart", flushA, Histogram{10}, Histogram{12, 8})

		time.Sleep(11 * time.Minute)
		check("after the TTL", flushA, Histogram{10}, Histogram{10, 7})
	})
}
