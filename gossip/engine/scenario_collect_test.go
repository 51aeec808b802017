package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// fastCollect is a configuration that collects tombstones faster than a repair completes.
var quickly = engine.Config{Collect: true, Interval: 20 * time.Millisecond, ReportInterval: 20 * time.Millisecond}

// While a repair message with a lost update is in flight, the key is deleted and its tombstone is
// collected. The late update must be refused, because no tombstone is left to hide it.
func TestRepairIsOvertakenByCollection(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, quickly)
	w.lax = true // a node loses updates on purpose
	x, y := w.nodes[0], w.nodes[1]
	w.mustWrite(y, "s", "k", "value")
	w.converge(time.Minute)
	var late *delivery
	w.spy = func(m *engine.Message, d *delivery) bool {
		if late != nil || m.Kind != engine.Repair || len(m.Repair.Updates) == 0 {
			return true
		}
		late = d
		return false
	}
	x.e.Lose(y.models["s"].byKey["k"].Dot)
	w.until(time.Minute, "a repair brings the update", func() bool { return late != nil })
	w.mustWrite(y, "s", "k", "")
	w.until(time.Second, "the delete is known and collected", func() bool {
		return x.e.Vector().Version(y.e.Self()) == 2 && w.tombstones() == 0
	})
	w.deliver(*late)
	w.run(5 * time.Second)
	for _, n := range w.nodes {
		if n.models["s"].byKey["k"] != nil {
			t.Errorf("%s has the deleted key", n.name)
		}
	}
}

// A peer that is not clean offers a value whose tombstone this node has collected. The node refuses it.
func TestDeletedValueIsRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, quickly)
	x, y := w.nodes[0], w.nodes[1]
	w.mustWrite(y, "s", "k", "value")
	deleted := y.models["s"].byKey["k"]
	w.converge(time.Minute)
	w.mustWrite(y, "s", "k", "")
	w.until(time.Minute, "both have collected", func() bool {
		return w.tombstones() == 0 && x.e.Vector().Covers(clock.Dot{Replica: deleted.Replica, Version: 2})
	})
	give(t, w, x, syn(6, known(deleted.Replica, deleted.Version)))
	for _, step := range []engine.RepairStep{
		{Phase: engine.RepairHashes, Hashes: []engine.ReplicaHash{{Replica: deleted.Replica, Through: deleted.Version, Hash: engine.Hash{Lo: 1}}}},
		{Phase: engine.RepairUpdates, Updates: []*model.Update{deleted}},
	} {
		m := message(engine.Repair, 6)
		m.Repair, step.Space = &step, "s"
		if out := give(t, w, x, m); step.Phase == engine.RepairHashes && len(out.Send) == 0 {
			t.Fatal("the node takes no part in the repair")
		}
	}
	if u := x.models["s"].byKey["k"]; u != nil || !x.e.Clean() {
		t.Errorf("the node shows %v, clean %t; want nothing, and clean", u, x.e.Clean())
	}
}
