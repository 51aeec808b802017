//go:build long

package sim_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var streamSeeds = flag.Int("stream-seeds", 1, "how many seeds TestClustersMeetOverStreams tries for each set of clusters")

// Separate clusters repeatedly connect over streams, in a chain or a ring, for short and long
// periods. In between, they are apart for longer than RemoveAfter, and nodes restart. In the end,
// all nodes converge, no deleted value has come back, and every tombstone is collected.
func TestClustersMeetOverStreams(t *testing.T) {
	t.Parallel()
	for _, sizes := range [][]int{{1, 1}, {3, 1}, {2, 2}, {3, 3}, {1, 1, 1}, {2, 1, 2}} {
		t.Run(fmt.Sprint(sizes), func(t *testing.T) {
			t.Parallel()
			for seed := *firstSeed; seed < *firstSeed+int64(*streamSeeds); seed++ {
				if err := connectAndSeparate(seed, sizes, engine.Unsafe{}); err != nil {
					t.Errorf("%v\n%s", err, replayCommand(t.Name(), "stream-seeds", seed))
				}
			}
		})
	}
}

// An empty node must not trust a stream peer whose resync was interrupted, because that peer may still
// have deleted values.
func TestEmptyNodeMeetsDirtyStreamPeer(t *testing.T) {
	t.Parallel()
	cfg := clustersConfig(0, []int{3, 1})
	cfg.Engine.Unsafe.MaxReserve = noReserve
	s, err := sim.New(cfg)
	must(t, err)
	end, away := s.Nodes()[0], s.Nodes()[3]
	end.Sync(away, true)
	must(t, s.Write(s.Nodes()[1], "s", model.Draft{Key: []byte("k"), Value: []byte("v")}))
	_, err = s.Converge(settleTimeout)
	must(t, err)
	end.Sync(away, false)
	must(t, s.Write(s.Nodes()[1], "s", model.Draft{Key: []byte("k"), Kind: model.Tombstone}))
	must(t, s.Run(2*time.Minute))

	end.Sync(away, true)
	must(t, s.Until(settleTimeout, "the stream peer has fetched the hole", func() bool { return covers(away, end) }))
	end.Sync(away, false)
	if away.Engine().Clean() {
		t.Fatal("the resync was not interrupted")
	}
	s.Restart(end, false)
	s.Cut(sim.Isolate("n1"))
	s.Cut(sim.Isolate("n2"))
	end.Sync(away, true)
	must(t, s.Until(settleTimeout, "the empty node has the stream peer's state", func() bool { return covers(end, away) }))
	if end.Engine().Clean() {
		t.Error("the node is clean with a deleted value")
	}
	s.Heal()
	_, err = s.Converge(settleTimeout)
	must(t, err)
}

// clusters starts separate clusters of the given sizes. Nodes are numbered consecutively across the
// clusters.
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
		Engine: engine.Config{ReportInterval: time.Second, RemoveAfter: 30 * time.Second, Window: int(seed%2) << 20},
	}
	if seed%5 > 1 { // use sketches, as large clusters do; some are too short at first
		cfg.Engine.Sketches = engine.Sketches{From: 1, Cells: [...]int{1, 4, 16}[seed%5-2]}
	}
	if seed%4 > 0 {
		cfg.Live = sim.Uniform(0, 20*time.Millisecond)
	}
	return cfg
}

// settleTimeout limits the time to converge. That usually takes seconds. But if all nodes are
// waiting for a clean peer, they give up one after another, each after RemoveAfter.
const settleTimeout = 5 * time.Minute

// streamRun is a random run of clusters that connect over streams.
type streamRun struct {
	*sim.Sim
	rng  *rand.Rand
	ends []*sim.Node // the node of each cluster at which the streams end
}

func connectAndSeparate(seed int64, sizes []int, unsafe engine.Unsafe) error {
	cfg := clustersConfig(seed, sizes)
	cfg.Engine.Unsafe = unsafe
	cfg.Engine.Unsafe.MaxReserve = reserveOf(seed, unsafe != engine.Unsafe{})
	s, err := sim.New(cfg)
	if err != nil {
		return err
	}
	m := streamRun{Sim: s, rng: rand.New(rand.NewSource(seed))}
	first := 0
	for _, size := range sizes {
		m.ends = append(m.ends, s.Nodes()[first])
		first += size
	}
	if seed%2 == 0 && len(sizes) > 2 {
		m.ends = append(m.ends, m.ends[0]) // close the ring
	}
	for range 4 {
		if err := errors.Join(m.write(30), s.Run(m.upTo(time.Minute))); err != nil {
			return fmt.Errorf("while disconnected: %w", err)
		}
		if n := m.randomNode(); m.rng.Intn(2) == 0 && len(s.Nodes()) > len(sizes) {
			s.Restart(n, false)
		}
		m.open(true)
		if err := m.write(30); err != nil {
			return fmt.Errorf("while connected: %w", err)
		}
		m.open(false)
	}
	m.open(true)
	if _, err := s.Converge(settleTimeout); err != nil {
		return err
	}
	return s.Until(settleTimeout, "all tombstones are collected", func() bool { return tombstones(s.Nodes()) == 0 })
}

func (m *streamRun) randomNode() *sim.Node { return m.Nodes()[m.rng.Intn(len(m.Nodes()))] }

func (m *streamRun) upTo(d time.Duration) time.Duration { return time.Duration(m.rng.Int63n(int64(d))) }

// open opens or closes the streams.
func (m *streamRun) open(open bool) {
	for i, n := range m.ends[1:] {
		m.ends[i].Sync(n, open)
	}
}

// write makes fewer than limit random writes and deletes.
func (m *streamRun) write(limit int) error {
	for range m.rng.Intn(limit) {
		d := model.Draft{Key: fmt.Append(nil, "key ", m.rng.Intn(10)), Value: []byte("value")}
		if m.rng.Intn(3) == 0 {
			d = model.Draft{Key: d.Key, Kind: model.Tombstone}
		}
		if err := m.Write(m.randomNode(), "s", d); err != nil && !errors.Is(err, engine.ErrJoining) {
			return err
		}
		if err := m.Run(m.upTo(300 * time.Millisecond)); err != nil {
			return err
		}
	}
	return nil
}

var followSeeds = flag.Int("follow-seeds", 2, "how many seeds TestClustersFollow tries for each pair of cluster sizes")

// One cluster repeatedly follows another, for short and long periods, with pauses in which both
// collect and nodes restart. In the end, each cluster has converged, and the followers have all of
// the upstream's updates. The upstream has none of the followers' updates, and has collected its
// tombstones.
func TestClustersFollow(t *testing.T) {
	t.Parallel()
	for _, sizes := range [][]int{{1, 1}, {3, 1}, {1, 3}, {2, 2}} {
		t.Run(fmt.Sprint(sizes), func(t *testing.T) {
			t.Parallel()
			for seed := *firstSeed; seed < *firstSeed+int64(*followSeeds); seed++ {
				if err := followAndPause(seed, sizes, true); err != nil {
					t.Errorf("%v\n%s", err, replayCommand(t.Name(), "follow-seeds", seed))
				}
			}
		})
	}
}

// With these seeds, a follower restarts, and its upstream answers before the follower has the state
// of its own cluster. If the follower accepted that answer, it would be clean with a value that was
// overwritten (265) or deleted (558), or never converge with its members (609).
func TestFollowerRestarts(t *testing.T) {
	t.Parallel()
	for seed, sizes := range map[int64][]int{265: {1, 3}, 558: {1, 3}, 609: {2, 2}} {
		if err := followAndPause(seed, sizes, false); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// A follower collects the upstream's tombstones even while the upstream keeps writing, but waits
// for a member that lacks the delete.
func TestFollowerCollects(t *testing.T) {
	t.Parallel()
	s, err := clusters(3, []int{5, 4}) // the followers are not a majority
	must(t, err)
	upstreams, follower := s.Nodes()[:5], s.Nodes()[5:6]
	write := func(seconds int) {
		for i := range 5 * seconds {
			must(t, s.Write(upstreams[i%5], "s", model.Draft{Key: []byte("other"), Value: []byte("v")}))
			must(t, s.Run(200*time.Millisecond))
		}
	}
	follower[0].Follow(upstreams[0], true)
	write(5)
	s.Cut(sim.Isolate("n8"))
	must(t, s.Write(upstreams[0], "s", model.Draft{Key: []byte("k"), Kind: model.Tombstone}))
	if write(20); tombstones(upstreams) != 0 || tombstones(follower) != 1 {
		t.Fatalf("while a member is cut off, the upstream nodes have %d tombstones and the follower has %d; want 0 and 1", tombstones(upstreams), tombstones(follower))
	}
	s.Heal()
	if write(20); tombstones(follower) != 0 {
		t.Errorf("after the partition has healed, the follower has %d tombstones, want 0", tombstones(follower))
	}
}

// A follower's cluster retains nothing of an earlier incarnation of the upstream. It must not prune that
// incarnation, because the upstream has more of its writes.
func TestFollowerKeepsUpstreamReplicas(t *testing.T) {
	t.Parallel()
	s, err := clusters(0, []int{2, 3}) // the followers are a majority
	must(t, err)
	upstream, follower := s.Nodes()[0], s.Nodes()[2]
	write := func(n *sim.Node, key string) {
		must(t, s.Write(n, "s", model.Draft{Key: []byte(key), Value: []byte("v")}))
		must(t, s.Run(10*time.Second))
	}
	follower.Follow(upstream, true)
	write(upstream, "replaced")
	write(follower, "replaced")
	follower.Follow(upstream, false)
	write(upstream, "missed")

	// The upstream restarts, and is followed before it gets the missed write back from n1.
	s.Cut(sim.Isolate("n1"))
	s.Restart(upstream, false)
	must(t, s.Run(10*time.Second))
	follower.Follow(upstream, true)
	write(upstream, "new")
	follower.Follow(upstream, false)
	s.Heal()
	must(t, s.Run(2*time.Minute))

	follower.Follow(upstream, true)
	must(t, s.Run(time.Minute))
	if got := follower.Engine().Spaces()[0].Updates; got != 3 {
		t.Errorf("the follower retains %d updates, want 3", got)
	}
}

func followAndPause(seed int64, sizes []int, anchored bool) error {
	s, err := clusters(seed, sizes)
	if err != nil {
		return err
	}
	m := streamRun{Sim: s, rng: rand.New(rand.NewSource(seed))}
	upstreams, followers := s.Nodes()[:sizes[0]], s.Nodes()[sizes[0]:]
	if anchored {
		if err := anchor(s, upstreams[0], followers[0]); err != nil {
			return err
		}
	}
	for range 4 {
		if err := errors.Join(m.write(30), s.Run(m.upTo(time.Minute))); err != nil {
			return fmt.Errorf("while disconnected: %w", err)
		}
		if n := m.randomNode(); m.rng.Intn(2) == 0 && len(s.Nodes()) > len(sizes) {
			s.Restart(n, n == upstreams[0] && len(upstreams) == 1) // without its state, a lone upstream would lose updates
		}
		if seed%7 == 3 && len(followers) > 2 { // the first member that the follower hears from may be empty too
			s.Restart(followers[0], false)
			s.Restart(followers[1], false)
		}
		followers[0].Follow(upstreams[0], true)
		if err := m.write(30); err != nil {
			return fmt.Errorf("while following: %w", err)
		}
		followers[0].Follow(upstreams[0], false)
	}
	followers[0].Follow(upstreams[0], true)
	err = s.Until(settleTimeout, "both clusters have converged", func() bool { return agree(upstreams) && agree(followers) && covers(followers[0], upstreams[0]) })
	if err != nil {
		return err
	}
	err = s.Until(settleTimeout, "the upstream has collected its tombstones", func() bool { return tombstones(upstreams) == 0 })
	if err != nil {
		return err
	}
	for _, n := range followers {
		if upstreams[0].Vector().Version(n.Engine().Self()) > 0 {
			return fmt.Errorf("the upstream has updates of the follower %s", n.Name())
		}
	}
	return s.Check()
}

// anchor gives a follower a key of its upstream that is never changed. A follower that shares no replica with its
// upstream can prune one and finish the resulting resync in a single event, which I17 takes for a missing resync.
func anchor(s *sim.Sim, upstream, follower *sim.Node) error {
	follower.Follow(upstream, true)
	defer follower.Follow(upstream, false)
	if err := s.Until(settleTimeout, "the upstream may write", admitted(upstream)); err != nil {
		return err
	}
	if err := s.Write(upstream, "s", model.Draft{Key: []byte("anchor"), Value: []byte("value")}); err != nil {
		return err
	}
	return s.Until(settleTimeout, "the follower has the key", func() bool { return covers(follower, upstream) })
}

// agree reports whether the nodes are clean and have equal vectors and state hashes.
func agree(all []*sim.Node) bool {
	for _, n := range all {
		if !n.Engine().Clean() || n.Vector().String() != all[0].Vector().String() || n.Engine().Spaces()[0].Hash != all[0].Engine().Spaces()[0].Hash {
			return false
		}
	}
	return true
}

// covers reports whether n has every update that other has, apart from pruned replicas.
func covers(n, other *sim.Node) bool {
	for r, version := range other.Vector().All() {
		if n.Vector().Version(r) < version && !n.Engine().IsVanished(r) {
			return false
		}
	}
	return true
}
