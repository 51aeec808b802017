package sim_test

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var streamSeeds = flag.Int("stream-seeds", 1, "histories of clusters that meet over streams, for each set of clusters")

// Clusters that know nothing of each other meet over streams, in a row or in a ring, again and again: for moments,
// or for longer, and part for longer than a member may be away. Nodes restart meanwhile. In the end
// all agree, nothing that was deleted has come back, and what was deleted is collected everywhere.
func TestClustersMeetOverStreams(t *testing.T) {
	t.Parallel()
	for _, sizes := range [][]int{{1, 1}, {3, 1}, {2, 2}, {3, 3}, {1, 1, 1}, {2, 1, 2}} {
		t.Run(fmt.Sprint(sizes), func(t *testing.T) {
			t.Parallel()
			for seed := *firstSeed; seed < *firstSeed+int64(*streamSeeds); seed++ {
				if err := meetAndPart(seed, sizes, engine.Unsafe{}); err != nil {
					t.Errorf("%v\n%s", err, replay(t.Name(), "stream-seeds", seed))
				}
			}
		})
	}
}

// The checker lets a survey over streams end early. It still notices when a deleted value returns.
func TestStreamsFindWeakEngine(t *testing.T) {
	run := func(seed int64, _ io.Writer) (*swarm, error) {
		return nil, meetAndPart(seed, []int{3, 1}, engine.Unsafe{Unaccounted: true})
	}
	mutant{"no accounted vector, with streams", run, "I7"}.find(t)
}

// An empty node must not trust a stream peer whose resync was interrupted, because that peer may still
// have deleted values.
func TestEmptyNodeMeetsDirtyStreamPeer(t *testing.T) {
	t.Parallel()
	must := mustDo(t)
	s, err := clusters(0, []int{3, 1})
	must(err)
	end, away := s.Nodes()[0], s.Nodes()[3]
	end.Sync(away, true)
	must(s.Write(s.Nodes()[1], "s", model.Draft{Key: []byte("k"), Value: []byte("v")}))
	_, err = s.Converge(settled)
	must(err)
	end.Sync(away, false)
	must(s.Write(s.Nodes()[1], "s", model.Draft{Key: []byte("k"), Kind: model.Tombstone}))
	must(s.Run(2 * time.Minute))

	end.Sync(away, true)
	must(s.Until(settled, "the stream peer has fetched the hole", func() bool { return covers(away, end) }))
	end.Sync(away, false)
	if away.Engine().Clean() {
		t.Fatal("the resync was not interrupted")
	}
	s.Restart(end, false)
	s.Cut(sim.Isolate("n1"))
	s.Cut(sim.Isolate("n2"))
	end.Sync(away, true)
	must(s.Until(settled, "the empty node has the stream peer's state", func() bool { return covers(end, away) }))
	if end.Engine().Clean() {
		t.Error("the node is clean with a deleted value")
	}
	s.Heal()
	_, err = s.Converge(settled)
	must(err)
}

// mustDo returns a function that ends the test if its argument is an error.
func mustDo(t *testing.T) func(error) {
	return func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
}

// clusters starts clusters of these sizes that know nothing of each other. The nodes of one follow
// those of the one before.
func clusters(seed int64, sizes []int) (*sim.Sim, error) { return sim.New(clustersConfig(seed, sizes)) }

func clustersConfig(seed int64, sizes []int) sim.Config {
	cluster, n := map[string]int{}, 0
	for i, size := range sizes {
		for range size {
			cluster[fmt.Sprint("n", n)] = i
			n++
		}
	}
	cfg := sim.Config{
		Seed: seed, Nodes: n, Knows: func(at, peer string) bool { return cluster[at] == cluster[peer] },
		Link:   sim.Link{Delay: sim.Uniform(0, 20*time.Millisecond), Loss: float64(seed%3) / 20},
		Engine: engine.Config{Collect: true, ReportInterval: time.Second, RemoveAfter: 30 * time.Second, Window: int(seed%2) << 20},
	}
	if seed%5 > 1 { // as large clusters do; some are too short at first
		cfg.Engine.Sketches = engine.Sketches{From: 1, Cells: [...]int{1, 4, 16}[seed%5-2]}
	}
	if seed%4 > 0 {
		cfg.Live = sim.Uniform(0, 20*time.Millisecond)
	}
	return cfg
}

// settled is how long it may take until all agree. It is seconds, but for nodes that all wait for
// somebody who can tell what is dead: they give up after RemoveAfter, one after the other.
const settled = 5 * time.Minute

// meeting is a history of clusters that meet.
type meeting struct {
	*sim.Sim
	rng  *rand.Rand
	ends []*sim.Node // of streams: one node of each cluster
}

func meetAndPart(seed int64, sizes []int, unsafe engine.Unsafe) error {
	cfg := clustersConfig(seed, sizes)
	cfg.Engine.Unsafe = unsafe
	s, err := sim.New(cfg)
	if err != nil {
		return err
	}
	m := meeting{Sim: s, rng: rand.New(rand.NewSource(seed))}
	first := 0
	for _, size := range sizes {
		m.ends = append(m.ends, s.Nodes()[first])
		first += size
	}
	if seed%2 == 0 && len(sizes) > 2 {
		m.ends = append(m.ends, m.ends[0]) // a ring
	}
	for range 4 {
		if err := errors.Join(m.write(30), s.Run(m.upTo(time.Minute))); err != nil {
			return fmt.Errorf("apart: %w", err)
		}
		if n := m.any(); m.rng.Intn(2) == 0 && len(s.Nodes()) > len(sizes) {
			s.Restart(n, false)
		}
		m.open(true)
		if err := m.write(30); err != nil {
			return fmt.Errorf("together: %w", err)
		}
		m.open(false)
	}
	m.open(true)
	if _, err := s.Converge(settled); err != nil {
		return err
	}
	return s.Until(settled, "what was deleted is collected", func() bool { return tombstones(s) == 0 })
}

func (m *meeting) any() *sim.Node { return m.Nodes()[m.rng.Intn(len(m.Nodes()))] }

func (m *meeting) upTo(d time.Duration) time.Duration { return time.Duration(m.rng.Int63n(int64(d))) }

// open opens or closes the streams.
func (m *meeting) open(open bool) {
	for i, n := range m.ends[1:] {
		m.ends[i].Sync(n, open)
	}
}

// write lets nodes write and delete.
func (m *meeting) write(most int) error {
	for range m.rng.Intn(most) {
		d := model.Draft{Key: fmt.Append(nil, "key ", m.rng.Intn(10)), Value: []byte("value")}
		if m.rng.Intn(3) == 0 {
			d = model.Draft{Key: d.Key, Kind: model.Tombstone}
		}
		if err := m.Write(m.any(), "s", d); err != nil && !errors.Is(err, engine.ErrJoining) {
			return err
		}
		if err := m.Run(m.upTo(300 * time.Millisecond)); err != nil {
			return err
		}
	}
	return nil
}
