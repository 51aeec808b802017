//go:build long

package overload

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
)

// twoZones returns a scenario in which one writer uses 40% of a line of 2 Mbit/s.
func twoZones(near, far int, e event, length time.Duration) scenario {
	return scenario{
		seed: *firstSeed, zones: []int{near, far}, capacity: 2 * mbit, load: 0.4, delay: 20 * time.Millisecond,
		writers: 1, size: 10 * kB, mix: mix{inserts: 1}, event: e, length: length,
	}
}

// runParallel runs f in a subtest with a cluster of its own.
func runParallel(t *testing.T, name string, s scenario, f func(*testing.T, *cluster)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		bubble.Test(t, func(t *testing.T) { f(t, newCluster(t, s)) })
	})
}

// valueBytes returns the size of all values that have been written.
func (c *cluster) valueBytes() (n int) {
	for _, w := range c.writers {
		w.mu.Lock()
		for _, wr := range w.writes {
			if wr.stamp != "" {
				n += c.size
			}
		}
		w.mu.Unlock()
	}
	return n
}

func TestBacklogCrossesOnce(t *testing.T) { testCrossesOnce(t, 4, "import", "outage") }

// testCrossesOnce runs the named cases, or all of them.
func testCrossesOnce(t *testing.T, perZone int, only ...string) {
	// The near zone has the majority, so it can collect.
	deletes := twoZones(perZone+1, perZone, longOutage, 4*shortRemoveAfter)
	deletes.mix = mix{inserts: 9, deletes: 1}
	expiry := deletes
	expiry.mix = mix{inserts: 9, deletes: 1, ttls: 1}
	holes := twoZones(perZone, perZone, outage, 30*time.Second)
	holes.mix = mix{inserts: 4, overwrites: 1}
	writers := twoZones(perZone, perZone, outage, 20*time.Second)
	writers.writers = 4
	three := twoZones(perZone, perZone, bulkImport, 20*time.Second)
	three.zones = append(three.zones, 3)

	for name, s := range map[string]scenario{
		"import":            twoZones(perZone, perZone, bulkImport, 20*time.Second),
		"outage":            twoZones(perZone, perZone, outage, 20*time.Second),
		"overwrites":        holes,
		"collected deletes": deletes,
		"four writers":      writers,
		"expired values":    expiry,
		"three zones":       three,
	} {
		if len(only) > 0 && !slices.Contains(only, name) {
			continue
		}
		runParallel(t, name, s, func(t *testing.T, c *cluster) {
			level := c.startLoad(c.inZone("a"))
			written := c.valueBytes()
			c.causeEvent()
			crossed := c.bytesInto("b")

			// Count only until the backlog is gone, because the steady load would dilute the
			// result.
			began := time.Now()
			for c.worstStaleness(c.members, 2*slack) > level+slack {
				if time.Since(began) > c.allowance(c.backlog()) {
					t.Errorf("after %v, staleness is %v, want about %v", time.Since(began), c.staleness(c.members), level)
					break
				}
			}
			copies := float64(c.bytesInto("b")-crossed) / float64(c.valueBytes()-written)
			t.Logf("%.2f copies in %v", copies, time.Since(began))
			if copies > 1.3 {
				t.Error("want at most 1.3 copies")
			}
		})
	}
}

func TestGoodputUnderOverload(t *testing.T) { testGoodput(t, 4) }

func testGoodput(t *testing.T, perZone int) {
	const duration = 40 * time.Second
	s := twoZones(perZone, perZone, "", 0)
	s.load = 2
	s.writers = 4
	s.delay = 75 * time.Millisecond // a link must not be idle while it waits for a receipt
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, s)
		for _, n := range c.members[:s.writers] {
			c.startWriter(n, c.mix, math.MaxInt, c.pause())
		}
		time.Sleep(duration)

		least := math.MaxInt
		for _, n := range c.members {
			total := 0
			for _, w := range c.writers {
				writes, _ := w.progressAt(n)
				total += writes
			}
			least = min(least, total)
		}
		goodput := float64(least*c.size) / duration.Seconds() / float64(c.capacity)
		t.Logf("goodput is %.0f%% of the line", 100*goodput)
		if goodput < 0.85 {
			t.Error("want at least 85%")
		}
	})
}
