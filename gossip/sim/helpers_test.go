package sim_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func start(t testing.TB, cfg sim.Config) *sim.Sim {
	t.Helper()
	s, err := sim.New(cfg)
	must(t, err)
	return s
}

func run(t testing.TB, s *sim.Sim, d time.Duration) {
	t.Helper()
	must(t, s.Run(d))
}

func converge(t testing.TB, s *sim.Sim, limit time.Duration) time.Duration {
	t.Helper()
	took, err := s.Converge(limit)
	must(t, err)
	return took
}

// put writes one key.
func put(t testing.TB, s *sim.Sim, n *sim.Node, key, value string) {
	t.Helper()
	must(t, s.Write(n, "s", model.Draft{Key: []byte(key), Value: []byte(value)}))
}

// remove deletes one key.
func remove(t *testing.T, s *sim.Sim, n *sim.Node, key string) {
	t.Helper()
	must(t, s.Write(n, "s", model.Draft{Key: []byte(key), Kind: model.Tombstone}))
}

// get returns a node's value for a key, or "nothing" if it retains no update of the key.
func get(n *sim.Node, key string) string {
	if u := n.Model("s").(register).Get(key); u != nil {
		return string(u.Value)
	}
	return "nothing"
}

// must ends the test if err is not nil.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// admitted returns a condition for Sim.Until that holds once n may write.
func admitted(n *sim.Node) func() bool {
	return func() bool { return !n.Engine().IsJoining(n.Clock()) }
}

// collectingCluster starts a cluster that collects tombstones quickly.
func collectingCluster(t *testing.T, nodes int) *sim.Sim {
	return start(t, sim.Config{
		Nodes: nodes, Link: sim.Link{Delay: sim.Uniform(time.Millisecond, 20*time.Millisecond)},
		Engine: engine.Config{ReportInterval: time.Second, RemoveAfter: 20 * time.Second},
	})
}

// tombstones returns the total number of tombstones on those of the nodes that are up.
func tombstones(nodes []*sim.Node) int {
	k := 0
	for _, n := range nodes {
		for _, sp := range n.Engine().Spaces() {
			if n.Up() {
				k += sp.Tombstones
			}
		}
	}
	return k
}

// waitingTombstones is like tombstones, but omits those in the reserves.
func waitingTombstones(nodes []*sim.Node) int {
	k := tombstones(nodes)
	for _, n := range nodes {
		if n.Up() {
			k -= n.Engine().Reserve().Tombstones
		}
	}
	return k
}

// emptyReserves retires the nodes that are down if any tombstone is left, and runs until none is.
func emptyReserves(s *sim.Sim) error {
	if tombstones(s.Nodes()) == 0 {
		return nil
	}

	at := s.Nodes()[slices.IndexFunc(s.Nodes(), (*sim.Node).Up)]
	for _, n := range s.Nodes() {
		if !n.Up() {
			_ = s.Retire(at, n) // fails if the node is unknown there
		}
	}
	return s.Until(time.Minute, "the reserves are empty", func() bool { return tombstones(s.Nodes()) == 0 })
}

// A register is a sim.Register, or a model that embeds one.
type register interface {
	model.Model
	Get(key string) *model.Update
	Len() int
}

// newRegister returns a register whose updates are packed, like those of a model.Map, or else one
// that gets ordinary updates, like a custom model.
func newRegister(packs bool) register {
	if packs {
		return sim.NewRegister()
	}
	return struct{ *sim.Register }{sim.NewRegister()}
}
