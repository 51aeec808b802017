//go:build long

package sim_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// mapCluster is a simulation in which each node has a model.Map.
type mapCluster struct {
	*sim.Sim
	t *testing.T
}

func newMapCluster(t *testing.T, nodes int) mapCluster {
	t.Helper()
	s := start(t, sim.Config{Seed: 1, Nodes: nodes, Models: func() map[string]model.Model {
		return map[string]model.Model{"s": new(model.Map[string])}
	}})
	return mapCluster{s, t}
}

func (c mapCluster) run(d time.Duration) {
	c.t.Helper()
	must(c.t, c.Run(d))
}

func (c mapCluster) m(i int) *model.Map[string] { return c.Nodes()[i].Model("s").(*model.Map[string]) }

func (c mapCluster) set(i int, key, value string) {
	c.t.Helper()
	must(c.t, c.m(i).Set(c.t.Context(), key, value))
}

// want checks the value of a key on all nodes that are up. An empty want means that the key is
// absent.
func (c mapCluster) want(when, key, want string) {
	c.t.Helper()
	for i, n := range c.Nodes() {
		if got, _ := c.m(i).Get(key); n.Up() && got != want {
			c.t.Errorf("%s: key %q = %q on %s, want %q", when, key, got, n.Name(), want)
		}
	}
}

// skews holds clock offsets. Positive values are ahead.
var skews = []time.Duration{3 * time.Second, 9 * time.Minute, time.Hour, 20 * 365 * 24 * time.Hour, -3 * time.Second, -9 * time.Minute, -2 * time.Hour, -20 * 365 * 24 * time.Hour}

// One node's clock is changed while it runs, is paused, or restarts. The last write still wins,
// whichever node makes it, and TTLs keep their length.
func TestOneWrongClock(t *testing.T) {
	for _, skew := range skews {
		t.Run(skew.String(), func(t *testing.T) {
			t.Parallel()
			c := newMapCluster(t, 3)
			wrong := c.Nodes()[2]
			c.set(0, "k", "initial")
			must(t, c.m(1).SetTTL(t.Context(), "minute", "v", time.Minute))
			c.run(5 * time.Second)
			wrong.SetClock(skew)
			c.run(5 * time.Second)
			c.want("after another node's clock is set", "minute", "v")
			for _, disturb := range []func(){
				func() {},
				func() { wrong.SetClock(0); c.run(5 * time.Second); wrong.SetClock(skew) },
				func() { c.Pause(wrong); c.run(20 * time.Second); c.Resume(wrong) },
				func() { c.Restart(wrong, false) },
			} {
				disturb()
				c.run(5 * time.Second)
				c.set(2, "k", "wrong clock")
				c.run(2 * time.Second)
				c.want("after a write with the wrong clock", "k", "wrong clock")
				c.set(0, "k", "right clock")
				c.run(2 * time.Second)
				c.want("after a later write with a correct clock", "k", "right clock")
			}
			must(t, c.m(2).SetTTL(t.Context(), "short", "v", 5*time.Second))
			c.run(3 * time.Second)
			c.want("3 s into a TTL of 5 s", "short", "v")
			c.run(4 * time.Second)
			c.want("7 s into a TTL of 5 s", "short", "")
			c.want("after a TTL of one minute", "minute", "")
		})
	}
}

// A partitioned node writes while its clock is ahead. When it rejoins, its writes are ordered by
// their true age: they beat older writes, and lose to later writes and deletes.
func TestPartitionedWritesWithWrongClock(t *testing.T) {
	for _, corrected := range []bool{false, true} {
		c := newMapCluster(t, 4)
		wrong := c.Nodes()[3]
		for _, key := range []string{"older", "newer", "deleted"} {
			c.set(0, key, "initial")
		}
		c.run(5 * time.Second)
		c.Cut(sim.Isolate(wrong.Name()))
		for _, n := range c.Nodes()[:3] {
			c.Forget(n, wrong)
			c.Forget(wrong, n)
		}
		wrong.SetClock(time.Hour)
		c.run(10 * time.Second)
		for _, key := range []string{"older", "newer", "deleted", "only"} {
			c.set(3, key, "alone")
		}
		must(t, c.m(3).SetTTL(t.Context(), "short", "alone", time.Minute))
		c.run(10 * time.Second)
		c.set(1, "newer", "later")
		must(t, c.m(1).Delete(t.Context(), "deleted"))
		if corrected {
			wrong.SetClock(0)
		}
		c.run(10 * time.Second)
		c.Heal()
		for _, n := range c.Nodes()[:3] {
			c.Recall(n, wrong)
			c.Recall(wrong, n)
		}
		c.run(20 * time.Second)
		when := "clock corrected before the partition heals"
		if !corrected {
			when = "clock still wrong"
		}
		for _, key := range []string{"older", "only", "short"} {
			c.want(when, key, "alone")
		}
		c.want(when, "newer", "later")
		c.want(when, "deleted", "")
		c.run(25 * time.Second) // 65 seconds after the write
		c.want(when, "short", "")
	}
}

// A corrected write is checked against the write that it reissues, even if an earlier incarnation made
// an equal write with a later timestamp.
func TestReissueOfRepeatedWrite(t *testing.T) {
	t.Parallel()
	s := start(t, sim.Config{Nodes: 2})
	n, other := s.Node("n0"), s.Node("n1")
	put(t, s, other, "seen", "only by the first incarnation")
	converge(t, s, time.Minute)
	s.Cut(sim.Isolate(n.Name()))
	remove(t, s, n, "k")

	s.Crash(n)
	n.SetClock(-time.Hour)
	s.Restart(n, false)
	s.Forget(n, other)
	must(t, s.Until(time.Minute, "the node may write", admitted(n)))
	remove(t, s, n, "k")
	n.SetClock(-48 * time.Hour)
	must(t, s.Until(time.Minute, "the delete is reissued", func() bool { return n.Engine().Stats().Redated > 0 }))
	run(t, s, time.Second)
}
