package sim_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// mapCluster is a simulation of maps, one for each node.
type mapCluster struct {
	*sim.Sim
	t *testing.T
}

func newMapCluster(t *testing.T, nodes int) mapCluster {
	t.Helper()
	s, err := sim.New(sim.Config{Seed: 1, Nodes: nodes, Models: func() map[string]model.Model {
		return map[string]model.Model{"s": new(model.Map[string])}
	}})
	if err != nil {
		t.Fatal(err)
	}
	return mapCluster{s, t}
}

func (c mapCluster) run(d time.Duration) {
	c.t.Helper()
	if err := c.Run(d); err != nil {
		c.t.Fatal(err)
	}
}

func (c mapCluster) m(i int) *model.Map[string] { return c.Nodes()[i].Model("s").(*model.Map[string]) }

func (c mapCluster) set(i int, key, value string) {
	c.t.Helper()
	if err := c.m(i).Set(c.t.Context(), key, value); err != nil {
		c.t.Fatal(err)
	}
}

// want checks what a key is on all nodes; "": it is not there.
func (c mapCluster) want(when, key, want string) {
	c.t.Helper()
	for i, n := range c.Nodes() {
		if got, _ := c.m(i).Get(key); n.Up() && got != want {
			c.t.Errorf("%s: %s has %q at %s, want %q", when, key, got, n.Name(), want)
		}
	}
}

// skews are how far clocks are ahead.
var skews = []time.Duration{3 * time.Second, 9 * time.Minute, time.Hour, 20 * 365 * 24 * time.Hour, -3 * time.Second, -9 * time.Minute, -2 * time.Hour, -20 * 365 * 24 * time.Hour}

// A clock that is set while its node runs, sleeps or restarts: the last write wins all the same,
// whoever it is, and a TTL is what it is.
func TestOneWrongClock(t *testing.T) {
	for _, skew := range skews {
		t.Run(skew.String(), func(t *testing.T) {
			t.Parallel()
			c := newMapCluster(t, 3)
			wrong := c.Nodes()[2]
			c.set(0, "k", "at first")
			if err := c.m(1).SetTTL(t.Context(), "minute", "v", time.Minute); err != nil {
				t.Fatal(err)
			}
			c.run(5 * time.Second)
			wrong.SetClock(skew)
			c.run(5 * time.Second)
			c.want("another clock is set", "minute", "v")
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
				c.want("written under a wrong clock", "k", "wrong clock")
				c.set(0, "k", "right clock")
				c.run(2 * time.Second)
				c.want("written after that", "k", "right clock")
			}
			if err := c.m(2).SetTTL(t.Context(), "short", "v", 5*time.Second); err != nil {
				t.Fatal(err)
			}
			c.run(3 * time.Second)
			c.want("3 of 5 seconds", "short", "v")
			c.run(4 * time.Second)
			c.want("7 of 5 seconds", "short", "")
			c.want("its minute is over", "minute", "")
		})
	}
}

// What a node wrote alone, under a clock that was ahead, is as old as it is when it meets others: it
// beats what is older, and neither what was written nor what was deleted since.
func TestPartitionedWritesWithWrongClock(t *testing.T) {
	for _, corrected := range []bool{false, true} {
		c := newMapCluster(t, 4)
		wrong := c.Nodes()[3]
		for _, key := range []string{"older", "newer", "deleted"} {
			c.set(0, key, "at first")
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
		if err := c.m(3).SetTTL(t.Context(), "short", "alone", time.Minute); err != nil {
			t.Fatal(err)
		}
		c.run(10 * time.Second)
		c.set(1, "newer", "later")
		if err := c.m(1).Delete(t.Context(), "deleted"); err != nil {
			t.Fatal(err)
		}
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
		when := "it is set right before they meet"
		if !corrected {
			when = "it stays wrong"
		}
		for _, key := range []string{"older", "only", "short"} {
			c.want(when, key, "alone")
		}
		c.want(when, "newer", "later")
		c.want(when, "deleted", "")
		c.run(25 * time.Second) // 65 seconds after it was written
		c.want(when, "short", "")
	}
}
