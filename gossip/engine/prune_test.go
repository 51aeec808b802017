package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// A node outside all trees that a new writer follows gets the writer's first update in a round. It
// then grafts, so the next update arrives over a link.
func TestLeftOutByTrees(t *testing.T) {
	t.Parallel()
	const nodes = 40
	w := linked(t, 1, nodes, engine.Config{})
	left := w.nodes[0]
	var near, far []*node
	for _, n := range w.nodes[1:] {
		if w.lanes[[2]string{left.name, n.name}] != nil {
			near = append(near, n)
		} else {
			far = append(far, n)
		}
	}
	refusal := engine.Message{Kind: engine.Prune, From: left.e.Self()}
	for _, n := range far[:4] {
		w.mustWrite(n, "s", "tree of "+n.name, "v")
		w.pass(100 * time.Millisecond)
		refusal.Digest.Entries = append(refusal.Digest.Entries, engine.DigestEntry{Entry: clock.Entry{Replica: n.e.Self()}})
	}
	for _, n := range near {
		m := refusal
		m.To = n.e.Self().Epoch
		if _, err := n.e.Step(w.clock(n), &m); err != nil {
			t.Fatal(err)
		}
	}

	writer := far[len(far)-1]
	before := left.e.Stats().LiveApplied
	w.mustWrite(writer, "s", "first", "v")
	for begin := w.now; !w.equal(); w.pass(10 * time.Millisecond) {
		if w.now.Sub(begin) > time.Minute {
			t.Fatal("the first update has not reached all nodes after a minute")
		}
	}
	if left.e.Stats().LiveApplied > before {
		t.Fatal("the first update arrived over a link, want it in a round")
	}
	w.pass(100 * time.Millisecond)
	w.mustWrite(writer, "s", "second", "v")
	w.pass(100 * time.Millisecond)
	if !w.equal() || left.e.Stats().LiveApplied == before {
		t.Errorf("the second update did not arrive over a link; converged: %t", w.equal())
	}
}
