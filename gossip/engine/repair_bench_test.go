package engine_test

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// BenchmarkRepair drops one of many updates on one of two nodes, which then detect and repair the
// loss. It reports the bytes sent and the longest engine call, which is how long readers and
// writers are blocked.
func BenchmarkMend(b *testing.B) {
	for _, n := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint("updates=", n), func(b *testing.B) {
			c := newCouple(b)
			c.nodes[0].fill(b, c.now, n)
			c.now = c.now.Add(time.Hour)
			for i := 0; !c.same(); i++ {
				c.round(b, i%2)
			}
			rng := rand.New(rand.NewSource(1))
			var bytes int
			var longest []time.Duration
			for b.Loop() {
				b.StopTimer()
				if _, ok := c.nodes[0].Corrupt(engine.CorruptDrop, rng); !ok {
					b.Fatal("no update to drop")
				}
				b.StartTimer()
				c.sent, c.longest = 0, 0
				c.agree(b)
				bytes += c.sent
				longest = append(longest, c.longest)
			}
			slices.Sort(longest)
			b.ReportMetric(float64(bytes)/float64(b.N), "B/mend")
			b.ReportMetric(float64(longest[len(longest)/2].Microseconds())/1000, "ms/longest-call")
		})
	}
}
