package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// All members agree to prune an earlier incarnation. Before one of them learns of the agreement, a
// late message brings it another update of that incarnation. No other node will accept that update,
// so this node must drop it too.
func TestUpdateThatComesAfterTheAgreement(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 4, collecting)
	x := w.nodes[3]
	former := x.e.Self()
	w.mustWrite(x, "s", "k", "of the former incarnation")
	w.converge(time.Minute)
	w.cut = func(from, _ string) bool { return from == x.name }
	w.mustWrite(x, "s", "late", "value")
	late := engine.Batch{Replica: former, From: 1, Through: 2, Updates: x.e.Retained(former)[1:]}
	x = w.restart(x, former.Epoch+1)
	w.cut = nil
	w.announce()
	w.converge(time.Minute)
	w.mustWrite(w.nodes[0], "s", "k", "of another node")
	forgotten := func(who *node) bool { return who.e.IsVanished(former) }
	w.until(time.Minute, "some node has pruned the incarnation", func() bool { return slices.ContainsFunc(w.nodes, forgotten) })
	n := w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return !forgotten(n) })]
	m := message(engine.Push, 1, late)
	m.From = former
	give(t, w, n, m)
	if n.models["s"].byKey["late"] == nil {
		t.Fatal("the node did not apply the late update")
	}
	w.until(time.Minute, "the node has pruned the incarnation", func() bool { return forgotten(n) })
	w.run(30 * time.Second)
	if !n.e.Clean() || n.models["s"].byKey["late"] != nil {
		t.Errorf("clean %t, has the late update %t; want true, false", n.e.Clean(), n.models["s"].byKey["late"] != nil)
	}
}

// A node ignores a retired peer's updates and digest. An empty node must not answer that their
// vectors are equal, or the retired peer would keep repairing a difference that no repair can
// remove.
func TestNobodyAgreesWithWhoIsLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	ask := syn(1, known(writer, 3))
	ask.Retired = []engine.Retirement{{Node: ask.From.Node, Gone: ask.From.Epoch}}
	out := give(t, w, w.nodes[0], ask)
	if len(out.Send) != 1 {
		t.Fatalf("sends %+v, want one answer", out.Send)
	}
	if ack := out.Send[0].Message; ack.Same || ack.Credit > 0 || len(ack.Retired) == 0 && ack.RetiredSum == 0 {
		t.Errorf("ACK has Same %t, Credit %d, and Retired %v; want false, 0, and the retirement", ack.Same, ack.Credit, ack.Retired)
	}
}

// A late update of a pruned incarnation supersedes a recent write on a node that has not learned of
// the pruning. A node that has pruned the incarnation must not accept the resulting hole, or it
// would be clean with neither the write nor its successor.
func TestHoleOfAVanishedLife(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 4, collecting)
	x := w.nodes[3]
	former := x.e.Self()
	w.mustWrite(x, "s", "k", "of the former incarnation")
	w.converge(time.Minute)
	w.restart(x, former.Epoch+1)
	w.announce()
	w.converge(time.Minute)
	w.mustWrite(w.nodes[0], "s", "k", "of another node")
	forgotten := func(who *node) bool { return who.e.IsVanished(former) }
	w.until(time.Minute, "some node has pruned the incarnation", func() bool { return slices.ContainsFunc(w.nodes, forgotten) })
	knows, asks := w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return !forgotten(n) })], w.nodes[slices.IndexFunc(w.nodes, forgotten)]
	w.queue = nil
	w.cut = func(from, to string) bool {
		return from != knows.name && to != knows.name || from != asks.name && to != asks.name
	}
	w.spy = func(m *engine.Message, _ *delivery) bool { return m.Kind != engine.Syn || m.From.Node == asks.name }

	w.mustWrite(knows, "s", "today", "value")
	late := updateOf(former, 2, "today")
	late.Time = knows.models["s"].byKey["today"].Time + 1 // that incarnation's clock was ahead
	w.know(late)
	m := message(engine.Push, 1, engine.Batch{Replica: former, From: 1, Through: 2, Updates: []*model.Update{late}})
	m.From = former
	give(t, w, knows, m)
	if got := knows.models["s"].byKey["today"]; got == nil || got.Dot != late.Dot {
		t.Fatalf("the node has %v, want the late update", got)
	}
	w.until(time.Minute, "the node with the late update has pruned the incarnation", func() bool { return forgotten(knows) }) // the world checks I3 meanwhile
}
