//go:build long

package gossip_test

import (
	"flag"
	"fmt"
	"runtime"
	"testing"
	"time"
)

// These flags size TestAllTimeMemory, which logs the heap.
var (
	countPods  = flag.Int("alltime.pods", 3, "pods, all of which are replaced daily")
	countNames = flag.Int("alltime.counts", 4, "counts that every pod adds to")
	countDays  = flag.Int("alltime.days", 30, "days to run")
	countPlain = flag.Bool("alltime.plain", false, "measure a plain Counter instead")
)

// TestAllTimeMemory replaces every pod daily, and a tenth of them crash. Each pod adds to every
// count on both days of its life.
func TestAllTimeMemory(t *testing.T) {
	base := liveHeap()
	testCounts(t, *countPods, func(c *countCluster) {
		addToAll := func(p *countPod) {
			for i := range *countNames {
				name := fmt.Sprint("route/", i)
				if *countPlain {
					c.must(p.counts.daily.Add(c.t.Context(), name, 100))
				} else {
					c.must(c.add(p, name, 100))
				}
			}
		}

		var level int64
		midnight := time.Now()
		for day := 1; day <= *countDays; day++ {
			for range *countPods {
				addToAll(c.pods[0])
				addToAll(c.replaceOldest(c.starts%10 == 0))
			}

			midnight = midnight.Add(countDay)
			time.Sleep(time.Until(midnight) - time.Second) // the peak: a day is about to expire
			c.check(0)

			if day >= 20 && day%10 == 0 {
				var updates int
				var size int64
				for _, s := range c.pods[0].node.Status().Spaces {
					updates += s.Updates + s.Expired
					size += s.Bytes + s.DeadBytes
				}
				heap := (liveHeap() - base) / int64(*countPods)
				c.t.Logf("day %d, %d starts: each node has %d updates of %d bytes, and %d kB of heap", day, c.starts, updates, size, heap/1000)

				if level == 0 {
					level = size // the ledgers are full by now
				}
				if !*countPlain && size > level*21/20 {
					c.t.Errorf("day %d: the counts take %d bytes, want about %d as on day 20", day, size, level)
				}
			}
			time.Sleep(countDay / 4)
		}
	})
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools

	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
