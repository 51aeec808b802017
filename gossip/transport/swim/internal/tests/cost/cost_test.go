//go:build long && unix

package cost

import (
	"flag"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testenv"
)

var nodes = flag.Int("nodes", 4, "the size of the cluster")

const (
	startInterval  = 100 * time.Millisecond
	changeInterval = 2 * time.Second
	maxRestarts    = 10

	// settleTime is how long costs are counted after an action or a collection.
	settleTime = 20 * time.Second
	// idleTime includes one exchange of member lists by each of 100 nodes.
	idleTime = 90 * time.Second
)

// A cost is what the whole cluster spends in some time.
type cost struct{ seconds, cpuSeconds, megabytes float64 }

// measure returns the cost of the cluster while f runs.
func (c *cluster) measure(f func()) cost {
	began := time.Now()
	cpu := c.cpuTime()
	sent := c.network.sent.Load()
	f()
	return cost{
		seconds:    time.Since(began).Seconds(),
		cpuSeconds: (c.cpuTime() - cpu).Seconds(),
		megabytes:  float64(c.network.sent.Load()-sent) / 1e6,
	}
}

func (c *cluster) cpuTime() time.Duration {
	var usage syscall.Rusage
	c.must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// repeat calls step count times, at the given interval, and then waits for settleTime.
func repeat(count int, interval time.Duration, step func(i int)) {
	began := time.Now()
	for i := range count {
		time.Sleep(time.Until(began.Add(time.Duration(i) * interval)))
		step(i)
	}
	time.Sleep(settleTime)
}

// Each change is collected in the end. The last row shows whether any work was left out.
func TestCostUntilCollected(t *testing.T) {
	if *nodes < 2 {
		t.Fatalf("-nodes is %d, want at least 2", *nodes)
	}

	testenv.Virtual(t, func(t *testing.T, network *testenv.Network) {
		c := newCluster(t, network)
		repeat(*nodes, startInterval, func(int) { c.add() })
		time.Sleep(settleTime)
		idle := c.measure(func() { time.Sleep(idleTime) })

		report := func(name string, got cost) {
			scale := got.seconds / idle.seconds
			t.Logf("%-10s %4.0f s: %7.2f MB (excess %7.2f), %5.1f s of CPU (excess %5.1f)", name, got.seconds,
				got.megabytes, got.megabytes-scale*idle.megabytes, got.cpuSeconds, got.cpuSeconds-scale*idle.cpuSeconds)
		}
		finish := func() {
			c.awaitCollection()
			time.Sleep(settleTime)
		}
		report("idle", idle)

		// A restarted node moves to the end, so the rest move up.
		restarts := min(maxRestarts, *nodes-1)
		report("restarts", c.measure(func() {
			repeat(restarts, changeInterval, func(i int) { c.restart(1 + i*(*nodes-1)/restarts - i) })
		}))
		report("their tail", c.measure(finish))

		writer := &c.running[1].data
		c.must(writer.Set(t.Context(), "key", "value"))
		time.Sleep(settleTime)
		report("one delete", c.measure(func() {
			c.must(writer.Delete(t.Context(), "key"))
			time.Sleep(time.Second) // until every node has the tombstone
			finish()
		}))

		// The seed goes first, so that the new nodes don't retry a dead seed.
		report("rollout", c.measure(func() {
			repeat(*nodes, changeInterval, func(i int) { c.replace(min(i, 1)) })
			finish()
		}))

		report("idle again", c.measure(func() { time.Sleep(idleTime) }))
	})
}
