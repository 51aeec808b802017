//go:build long && soak

package sizing

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	day    = 24 * time.Hour
	checks = 240 // how often a run looks for forgotten tombstones
)

// A queue of jobs runs on three nodes with default settings, one of which crashes and never
// returns. The reserve stays within its limit, and the rest of the heap does not grow.
func TestHeapOfReserve(t *testing.T) {
	for _, q := range []crashingQueue{
		{name: "healthy", perSecond: 50, length: time.Hour},
		{name: "dead pod", perSecond: 50, length: time.Hour, crashEvery: time.Hour},
		{name: "dead pod, absent keys", perSecond: 100, length: time.Hour, crashEvery: time.Hour, deletesAbsent: true},
		{name: "autoscaler", perSecond: 1, length: 20 * day, crashEvery: 15 * time.Minute, covers: 20 * day},
	} {
		runCluster(t, q.name, q.run)
	}
}

// A crashingQueue is a workload in which each job lasts for a minute.
type crashingQueue struct {
	name          string
	perSecond     int
	length        time.Duration
	crashEvery    time.Duration // how often a pod is replaced under a new name; 0 for never
	deletesAbsent bool          // the jobs are never written, so that no key is known to be new
	covers        time.Duration // for how long the reserve must forget nothing
}

func (q crashingQueue) run(c *cluster) {
	c.newModel = func() model.Handle { return new(model.Map[string]) }
	pod := 0
	for _, name := range []string{"a", "b", podName(pod)} {
		c.start(name)
	}
	time.Sleep(time.Minute)

	jobs := c.nodes["a"].model.(*model.Map[string])
	key := func(i int) string { return fmt.Sprintf("job/%016d", i) }
	var covered time.Duration
	for elapsed := time.Second; elapsed <= q.length; elapsed += time.Second {
		first := int(elapsed/time.Second) * q.perSecond
		for i := first; i < first+q.perSecond; i++ {
			if !q.deletesAbsent {
				fixture.Must(c.t, jobs.Set(c.t.Context(), key(i), "waiting"))
			}
			if done := i - 60*q.perSecond; done >= q.perSecond {
				fixture.Must(c.t, jobs.Delete(c.t.Context(), key(done)))
			}
		}
		time.Sleep(time.Second)

		if q.crashEvery > 0 && elapsed%q.crashEvery == 2*time.Minute {
			c.crash(podName(pod))
			pod++
			c.start(podName(pod))
		}
		if covered == elapsed-q.length/checks && c.nodes["b"].Status().Stats.Forgotten == 0 {
			covered = elapsed
		}
		if elapsed%(q.length/10) == 0 {
			c.checkReserve(elapsed)
		}
	}

	c.t.Logf("nothing was forgotten for %v; a join takes %.2f MB", covered, float64(c.bytesOfJoin())/1e6)
	if covered < q.covers {
		c.t.Errorf("the reserve has covered %v, want at least %v", covered, q.covers)
	}
}

// bytesOfJoin starts another node, and returns the bytes that all nodes send until it is synced.
func (c *cluster) bytesOfJoin() int {
	before := c.net.Counters().SentBytes
	c.start("new")
	fixture.Must(c.t, c.nodes["new"].Synced(c.t.Context()))
	return int(c.net.Counters().SentBytes - before)
}

func podName(i int) string { return fmt.Sprint("pod-", i) }

// checkReserve logs the heap and the reserve, and checks both against their limits. The heap
// must not exceed what the reserve is charged.
func (c *cluster) checkReserve(elapsed time.Duration) {
	const perName = 2 << 10 // for the records of each node that has crashed

	dropStoppedTimers()
	heap := (liveHeap() - c.emptyHeap) / len(c.nodes)
	s := c.nodes["b"].Status()
	r := s.Reserve
	c.t.Logf("after %v: heap %.1f MB; reserve %.1f of %.1f MB, %d tombstones, for %d nodes; %d forgotten",
		elapsed, float64(heap)/1e6, float64(r.Bytes)/1e6, float64(r.MaxBytes)/1e6, r.Tombstones, len(r.Nodes), s.Stats.Forgotten)

	if r.Bytes > r.MaxBytes {
		c.t.Errorf("the reserve has %d bytes, want at most %d", r.Bytes, r.MaxBytes)
	}
	if limit := c.rule.Fixed + int(r.Bytes) + perName*len(r.Nodes); heap > limit {
		c.t.Errorf("the heap has %d bytes, want at most %d", heap, limit)
	}
}
