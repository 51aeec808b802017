package sim_test

import (
	"fmt"
	"math/rand"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// Damage to one node is found at the next exchange of equal vectors. A flipped bit, or a value that a
// model has lost, is healed. An update that vanishes or appears without a trace cannot be told from a
// delete once something was collected, so all nodes drop it. Without collection, all nodes get it.
func TestDamageIsHealed(t *testing.T) {
	t.Parallel()
	for name, how := range map[string]engine.Corruption{"drop": engine.CorruptDrop, "flip": engine.CorruptFlip, "add": engine.CorruptAdd, "model": engine.CorruptModel} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range int64(4) {
				damage(t, seed, how)
			}
		})
	}
}

func damage(t *testing.T, seed int64, how engine.Corruption) {
	rng := rand.New(rand.NewSource(seed))
	s := start(t, sim.Config{ // it checks nothing: what a damaged node shows is wrong
		Seed: seed, Nodes: 5, Check: sim.Off, Link: sim.Link{Delay: sim.Uniform(0, 20*time.Millisecond), Loss: 0.1},
		Engine: engine.Config{Collect: seed%2 == 0, ReportInterval: time.Second},
	})
	for i := range 200 {
		put(t, s, s.Nodes()[i%5], fmt.Sprint("k", i%150), fmt.Sprint("value ", i))
	}
	for i := range 20 {
		remove(t, s, s.Nodes()[i%5], fmt.Sprint("k", i))
	}
	converge(t, s, time.Minute)
	run(t, s, 10*time.Second)
	want := values(s.Nodes()[0])
	victim := s.Nodes()[rng.Intn(5)]
	dot, ok := victim.Engine().Corrupt(how, rng)
	if !ok {
		t.Fatalf("seed %d: nothing to damage", seed)
	}
	dropped := seed%2 == 0 && (how == engine.CorruptDrop || how == engine.CorruptAdd)
	if how == engine.CorruptDrop && dropped || how == engine.CorruptAdd && !dropped {
		want = values(victim)
	}
	healed := func() bool {
		for _, n := range s.Nodes()[1:] {
			if values(n) != values(s.Nodes()[0]) {
				return false
			}
		}
		return values(victim) == want
	}
	if how != engine.CorruptFlip && healed() {
		t.Fatalf("seed %d: %v was damaged, and nothing shows it", seed, dot)
	}
	if err := s.Until(time.Minute, "healed", healed); err != nil {
		t.Fatalf("seed %d, %v at %s: %v", seed, dot, victim.Name(), err)
	}
	var sum engine.Stats
	for _, n := range s.Nodes() {
		st := n.Engine().Stats()
		sum.Mismatches += st.Mismatches
		sum.Repaired += st.Repaired + st.Dead
		sum.Damaged += st.Damaged
		if err := n.Engine().Check(); err != nil {
			t.Errorf("seed %d: %s: %v", seed, n.Name(), err)
		}
	}
	detected := how == engine.CorruptFlip || how == engine.CorruptModel
	if detected != (sum.Damaged == 1) || detected == (sum.Mismatches > 0) || (sum.Repaired == 0) != (how == engine.CorruptModel) {
		t.Errorf("seed %d: counted %d mismatches, %d repaired, %d damaged", seed, sum.Mismatches, sum.Repaired, sum.Damaged)
	}
}

// values is what a node shows.
func values(n *sim.Node) string {
	all := ""
	for i := range 150 {
		for _, prefix := range []string{"k", "made up k"} {
			if key := fmt.Sprint(prefix, i); get(n, key) != "nothing" {
				all += key + "=" + get(n, key) + " "
			}
		}
	}
	return all
}
