package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Nodes converge even if every round trip takes longer than Interval, because the wait for an
// answer adapts to the round-trip time.
func TestRoundTripsLongerThanInterval(t *testing.T) {
	t.Parallel()
	for _, lag := range []time.Duration{600 * time.Millisecond, time.Second, 2 * time.Second} {
		for _, window := range []int{0, 64 << 10} {
			t.Run(fmt.Sprint(lag, " ", window), func(t *testing.T) {
				t.Parallel()
				w := newWorld(t, 1, 2, engine.Config{Window: window})
				w.lax = true
				w.lag = func(string, string, bool) time.Duration { return lag }
				a, x := w.nodes[0], w.nodes[1]
				for i := range 3000 { // most are overwritten, which leaves open holes
					w.mustWrite(a, "s", fmt.Sprint("k", i%700), strings.Repeat("v", 150))
					w.mustWrite(x, "s", fmt.Sprint("j", i%100), "mine")
				}
				w.until(time.Minute, "both nodes are clean and converged", func() bool {
					return a.e.Clean() && x.e.Clean() && a.e.Vector().Compare(x.e.Vector()) == clock.Equal
				})
			})
		}
	}
}
