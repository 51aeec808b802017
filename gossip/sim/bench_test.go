//go:build long

package sim_test

import (
	"math/rand"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// simulate runs a cluster for one virtual second per iteration, and reports events per real second.
func simulate(b *testing.B, cfg sim.Config, l sim.Load) {
	cfg.Seed = 1
	s := start(b, cfg)
	s.Load(l)
	must(b, s.Run(2*time.Second))
	before := s.Events()
	b.ReportAllocs()
	for b.Loop() {
		must(b, s.Run(time.Second))
	}
	b.ReportMetric(float64(s.Events()-before)/b.Elapsed().Seconds(), "events/s")
}

// paperEngine returns the paper's engine configuration, with a budget of 100 updates.
func paperEngine() engine.Config {
	return engine.Config{
		Interval: time.Second, MinInterval: time.Second, MaxInterval: time.Second, Budget: 100,
		Codec: new(sim.CountUpdates), Order: engine.Depth, Unsafe: engine.Unsafe{Classic: true},
	}
}

// byteKey writes to one of 64 keys.
func byteKey(rng *rand.Rand, _ *sim.Node, _ int) (string, model.Draft) {
	return "s", model.Draft{Key: []byte{byte(rng.Intn(64))}}
}

// BenchmarkPaper runs the paper's setup: 128 nodes that each write once per second.
func BenchmarkPaper(b *testing.B) {
	simulate(b, sim.Config{Nodes: 128, Uniform: true, Check: sim.Off, Remember: -1, Engine: paperEngine()},
		sim.Load{PerNode: 1, Paced: true, Draft: byteKey})
}

// BenchmarkThousands runs a large cluster with a single writer.
func BenchmarkThousands(b *testing.B) {
	simulate(b, sim.Config{Nodes: 10_000, Uniform: true, Check: sim.Off, Remember: -1, Engine: paperEngine()},
		sim.Load{Rate: 1, Nodes: []string{"n0"}, Draft: byteKey})
}

// BenchmarkChecked runs a small cluster on a lossy network, with encoding and checks.
func BenchmarkChecked(b *testing.B) {
	simulate(b, sim.Config{Nodes: 10, Link: sim.Link{Delay: sim.Uniform(0, 50*time.Millisecond), Loss: 0.1, Duplicate: 0.1}},
		sim.Load{Rate: 50})
}

// BenchmarkUnchecked is BenchmarkChecked without the checks.
func BenchmarkUnchecked(b *testing.B) {
	simulate(b, sim.Config{Nodes: 10, Check: sim.Off, Link: sim.Link{Delay: sim.Uniform(0, 50*time.Millisecond), Loss: 0.1, Duplicate: 0.1}},
		sim.Load{Rate: 50})
}
