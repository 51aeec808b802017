//go:build long

package sim_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// newCollectingCluster returns three nodes that collect within seconds, even when they are alone. Each has a map,
// a register, and a counter.
func newCollectingCluster(t *testing.T, seed int64) mapCluster {
	t.Helper()
	s := start(t, sim.Config{
		Seed: seed, Nodes: 3, Check: sim.Off, Detect: 500 * time.Millisecond, Disk: &sim.Disk{Lag: 1},
		Engine: engine.Config{
			Interval: 200 * time.Millisecond, ReportInterval: 200 * time.Millisecond,
			RemoveAfter: time.Second, ExcludeAfter: time.Second,
		},
		Models: func() map[string]model.Model {
			return map[string]model.Model{
				"s": new(model.Map[string]), "register": new(model.Register[string]), "counter": new(model.Counter),
			}
		},
	})
	return mapCluster{s, t}
}

// writeInFuture makes node i call write just after its clock has jumped ahead, and then corrects the clock. It
// returns when the node has reissued the write.
func (c mapCluster) writeInFuture(i int, write func()) {
	c.t.Helper()
	n := c.Nodes()[i]
	before := n.Engine().Stats().Redated
	n.SetClock(24 * time.Hour)
	write()
	n.SetClock(0)
	must(c.t, c.Until(time.Minute, "the write is reissued", func() bool { return n.Engine().Stats().Redated > before }))
}

// A node that is away during two corrections does not bring back a value that the writer has deleted.
func TestTwoCorrectionsWhileAway(t *testing.T) {
	t.Parallel()
	c := newCollectingCluster(t, 1)
	c.set(0, "k", "first")
	c.run(5 * time.Second)
	c.Cut(sim.Isolate("n2"))
	c.run(5 * time.Second)
	c.writeInFuture(0, func() { must(t, c.m(0).Delete(t.Context(), "k")) })
	c.run(20 * time.Second)
	c.writeInFuture(0, func() { c.set(0, "other", "kept") })
	c.run(20 * time.Second)
	c.Heal()
	c.run(time.Minute)
	c.want("after the partition", "k", "")
	c.want("after the partition", "other", "kept")
}

// A corrected write still replaces the values that its context no longer names.
func TestCorrectionKeepsSiblingDead(t *testing.T) {
	t.Parallel()
	for seed := range int64(20) { // the first exchanges after the partition can happen in any order
		checkSiblingStaysDead(t, newCollectingCluster(t, seed))
	}
}

func checkSiblingStaysDead(t *testing.T, c mapCluster) {
	t.Helper()
	writer := c.Node("n0")
	register := func(n *sim.Node) *model.Register[string] { return n.Model("register").(*model.Register[string]) }
	must(t, register(writer).Set(t.Context(), "k", "first"))
	c.set(0, "other", "keeps this incarnation from being pruned")
	c.run(5 * time.Second)

	c.Cut(sim.Isolate(writer.Name()))
	writer.SetClock(24 * time.Hour)
	c.Restart(writer, true)
	c.run(10 * time.Second)
	for _, value := range []string{"second", "third", "last"} { // it takes several writes to shorten the context
		must(t, register(writer).Set(t.Context(), "k", value))
		c.run(10 * time.Second)
	}
	c.Heal()
	c.run(20 * time.Second)

	if writer.Engine().Stats().Redated == 0 {
		t.Fatal("the writer has corrected no timestamp")
	}
	for _, n := range c.Nodes() {
		if got := register(n).Values("k"); len(got) != 1 || got[0].Value != "last" {
			t.Errorf("%s has the values %v, want only the last", n.Name(), got)
		}
	}
}

// A corrected addition does not bring back the additions that a collected delete had erased.
func TestCorrectionKeepsCounterDeleted(t *testing.T) {
	t.Parallel()
	for seed := range int64(10) { // the first exchanges after the partition can happen in any order
		checkCounterStaysDeleted(t, newCollectingCluster(t, seed))
	}
}

func checkCounterStaysDeleted(t *testing.T, c mapCluster) {
	t.Helper()
	writer := c.Node("n0")
	counter := func(n *sim.Node) *model.Counter { return n.Model("counter").(*model.Counter) }
	must(t, counter(writer).Add(t.Context(), "k", 1))
	c.set(0, "other", "keeps this incarnation from being pruned")
	c.run(5 * time.Second)

	// Both sides collect a delete, so that each needs a resync afterward.
	c.Cut(sim.Isolate(writer.Name()))
	c.set(1, "temporary", "value")
	must(t, c.m(1).Delete(t.Context(), "temporary"))
	must(t, counter(writer).Delete(t.Context(), "k"))
	c.run(10 * time.Second)

	writer.SetClock(24 * time.Hour)
	must(t, counter(writer).Add(t.Context(), "k", 10))
	c.run(10 * time.Second)
	c.Heal()
	c.run(20 * time.Second)

	if writer.Engine().Stats().Redated == 0 {
		t.Fatal("the writer has corrected no timestamp")
	}
	for _, n := range c.Nodes() {
		if got := counter(n).Value("k"); got != 10 {
			t.Errorf("%s has the value %d, want 10", n.Name(), got)
		}
	}
}
