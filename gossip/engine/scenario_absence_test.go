package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Without collection, an update that a clean peer lacks must have been lost there. The node that
// resyncs with that peer keeps its copy, and the peer gets one.
func TestAbsenceSaysNothingWithoutCollect(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{})
	w.lax = true // a node loses updates on purpose
	p, x := w.nodes[0], w.nodes[1]
	w.cut = func(string, string) bool { return true }
	w.mustWrite(p, "s", "j", "value")
	w.mustWrite(p, "s", "k", "value")
	last := p.e.Retained(p.e.Self())[1]
	soiled(t, w, x, p.e.Self(), last)
	p.e.Lose(last.Dot)
	w.cut, w.queue = nil, nil
	w.until(time.Minute, "x is clean", x.e.Clean)
	w.run(5 * time.Second)
	for _, n := range w.nodes {
		if m := n.models["s"].byKey; m["j"] == nil || m["k"] == nil {
			t.Errorf("%s shows %v, want both keys", n.name, m)
		}
	}
}
