//go:build long

package sim_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// With one peer at a time, the cluster converges and keeps its invariants despite loss, delay, and
// churn.
func TestUniformChecked(t *testing.T) {
	t.Parallel()
	s := start(t, sim.Config{
		Seed: 1, Nodes: 20, Uniform: true, Engine: engine.Config{Budget: 500, MaxInterval: time.Second},
		Link: sim.Link{Delay: sim.Exponential(5 * time.Millisecond), Loss: 0.1, Duplicate: 0.1},
	})
	s.Load(sim.Load{Rate: 20, Until: 20 * time.Second})
	s.At(5*time.Second, func() { s.Restart(s.Node("n3"), false) })
	s.At(10*time.Second, func() { s.Crash(s.Node("n4")); s.Join("n20") })
	run(t, s, 20*time.Second)
	converge(t, s, 0)
	if n := s.Node("n20").Model("s").(*sim.Register).Len(); n != 16 {
		t.Errorf("the new node has %d keys, want 16", n)
	}
}
