package engine_test

import (
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A member that invents thousands of replicas cannot exceed MaxReplicas, and blocks neither local
// writes nor known replicas.
func TestInventedReplicas(t *testing.T) {
	t.Parallel()
	const upper = 100
	w := newWorld(t, 1, 1, engine.Config{MaxReplicas: upper})
	n := w.nodes[0]
	good := clock.Replica{Node: "good"}
	give(t, w, n, message(engine.Push, 1, batch(good, updateOf(good, 1, "first"))))
	for i := range 5000 {
		r := clock.Replica{Node: fmt.Sprint("invented-", i)}
		give(t, w, n, message(engine.Push, uint64(i+2), batch(r, updateOf(r, 1, "k"))))
	}
	if got := n.e.Vector().Len(); got > upper {
		t.Errorf("%d replicas, want at most %d", got, upper)
	}
	if n.e.Stats().BatchesRefused == 0 {
		t.Error("BatchesRefused = 0, want more")
	}
	give(t, w, n, message(engine.Push, 6000, batch(good, updateOf(good, 2, "second"))))
	if got := n.e.Vector().Version(good); got != 2 {
		t.Errorf("the known replica is at version %d, want 2", got)
	}
	if _, err := n.e.Write(w.now, "s", []model.Draft{{Key: []byte("own"), Value: []byte("v")}}); err != nil {
		t.Errorf("local Write = %v, want nil", err)
	}
}
