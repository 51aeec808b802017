package sim_test

import (
	"flag"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

var sketchSeeds = flag.Int("sketch-seeds", 1, "how many seeds the swarm tries with each kind of sketches")

// Small clusters that tell what they know by sketches, which by themselves only larger ones do: every
// invariant holds all the same.
func TestSwarmOfSketches(t *testing.T) {
	t.Parallel()
	always := engine.Sketches{From: 1, Cells: 16}
	all := func(s engine.Sketches) func(string) engine.Sketches {
		return func(string) engine.Sketches { return s }
	}
	for _, c := range []struct {
		name string
		weak weakness
	}{
		{"always", weakness{sketches: all(always)}},
		{"too short", weakness{sketches: all(engine.Sketches{From: 1, Cells: 1})}},
		{"as long as differences take", weakness{sketches: all(engine.Sketches{From: 1})}},
		{"equal ids", weakness{sketches: all(engine.Sketches{From: 1, Cells: 16, IDBits: 8})}},
		{"equal sums", weakness{sketches: all(engine.Sketches{From: 1, Cells: 16, SumBits: 8})}},
		{"some nodes", weakness{sketches: func(node string) engine.Sketches {
			return [...]engine.Sketches{always, {From: -1}, {From: 1, Cells: 1}}[node[1]%3]
		}}},
		{"writes meanwhile", weakness{sketches: all(always), busy: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			eachSeed(t, "sketch-seeds", *sketchSeeds, c.weak.run).
				expect(t, 4, "sketch", "sketch that is not read", "sketch with a replica that is not known")
		})
	}
}

// A cluster that is large enough for sketches uses them by itself, through losses, crashes and a cut.
func TestLargerClustersUseSketches(t *testing.T) {
	t.Parallel()
	s, err := sim.New(sim.Config{Seed: 1, Nodes: 24, Link: sim.Link{Delay: sim.Exponential(20 * time.Millisecond), Loss: 0.1}})
	if err != nil {
		t.Fatal(err)
	}
	s.Load(sim.Load{Rate: 10, Until: 6 * time.Second})
	s.At(2*time.Second, func() { s.Cut(sim.Isolate("n2")) })
	s.At(3*time.Second, func() { s.Crash(s.Node("n3")) })
	if err := s.Run(6 * time.Second); err != nil {
		t.Fatal(err)
	}
	s.Heal()
	if _, err := s.Converge(0); err != nil {
		t.Fatal(err)
	}
	if n := s.Counts(); n["sketch"] < 500 || n["sketch that is not read"] > n["sketch"]/5 {
		t.Errorf("%d sketches, %d of them not read", n["sketch"], n["sketch that is not read"])
	}
}

// sketch lets nodes tell what they know in their own ways.
func (s *swarm) sketch(cfg *sim.Config, sketches func(node string) engine.Sketches) {
	of := cfg.EngineOf
	if of == nil {
		engines := cfg.Engine
		of = func(string) engine.Config { return engines }
	}
	cfg.EngineOf = func(node string) engine.Config {
		e := of(node)
		e.Sketches = sketches(node)
		return e
	}
}
