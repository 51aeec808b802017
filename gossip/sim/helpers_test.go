package sim_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func start(t testing.TB, cfg sim.Config) *sim.Sim {
	t.Helper()
	s, err := sim.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func run(t testing.TB, s *sim.Sim, d time.Duration) {
	t.Helper()
	if err := s.Run(d); err != nil {
		t.Fatal(err)
	}
}

func converge(t testing.TB, s *sim.Sim, limit time.Duration) time.Duration {
	t.Helper()
	took, err := s.Converge(limit)
	if err != nil {
		t.Fatal(err)
	}
	return took
}

// put writes one key.
func put(t testing.TB, s *sim.Sim, n *sim.Node, key, value string) {
	t.Helper()
	if err := s.Write(n, "s", model.Draft{Key: []byte(key), Value: []byte(value)}); err != nil {
		t.Fatal(err)
	}
}

// remove deletes one key.
func remove(t *testing.T, s *sim.Sim, n *sim.Node, key string) {
	t.Helper()
	if err := s.Write(n, "s", model.Draft{Key: []byte(key), Kind: model.Tombstone}); err != nil {
		t.Fatal(err)
	}
}

// get returns a node's value for a key, or "nothing" if it retains no update of the key.
func get(n *sim.Node, key string) string {
	if u := n.Model("s").(*sim.Register).Get(key); u != nil {
		return string(u.Value)
	}
	return "nothing"
}

// must ends the test if err is not nil.
func mustDo(t *testing.T) func(error) {
	return func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
}

// collectingCluster starts a cluster that collects tombstones quickly.
func collectingCluster(t *testing.T, nodes int) *sim.Sim {
	return start(t, sim.Config{
		Nodes: nodes, Link: sim.Link{Delay: sim.Uniform(time.Millisecond, 20*time.Millisecond)},
		Engine: engine.Config{Collect: true, ReportInterval: time.Second, RemoveAfter: 20 * time.Second},
	})
}

// tombstones returns the total number of tombstones on those of the nodes that are up.
func tombstones(s *sim.Sim) int {
	k := 0
	for _, n := range s.Nodes() {
		for _, sp := range n.Engine().Spaces() {
			if n.Up() {
				k += sp.Tombstones
			}
		}
	}
	return k
}
