package sim_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var followSeeds = flag.Int("follow-seeds", 2, "histories of clusters that follow another one, for each two sizes")

// A cluster follows another one, again and again: for moments, or for longer, with pauses in which both
// collect. Nodes restart meanwhile. In the end each cluster agrees, the one that follows has all of the
// other one, which has nothing of it and has collected what was deleted.
func TestClustersFollow(t *testing.T) {
	t.Parallel()
	for _, sizes := range [][]int{{1, 1}, {3, 1}, {1, 3}, {2, 2}} {
		t.Run(fmt.Sprint(sizes), func(t *testing.T) {
			t.Parallel()
			for seed := *firstSeed; seed < *firstSeed+int64(*followSeeds); seed++ {
				if err := followAndPause(seed, sizes); err != nil {
					t.Errorf("%v\n%s", err, replay(t.Name(), "follow-seeds", seed))
				}
			}
		})
	}
}

// In these histories a follower restarts, and its leader answers before it has the state of its own cluster. If it
// listened, it would be clean with what was replaced (265) or deleted (558), or never agree with its members (609).
func TestFollowerRestarts(t *testing.T) {
	t.Parallel()
	for seed, sizes := range map[int64][]int{265: {1, 3}, 558: {1, 3}, 609: {2, 2}} {
		if err := followAndPause(seed, sizes); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// A follower collects what its leader has, also while the leader goes on writing. It waits for a member that lacks
// the delete.
func TestFollowerCollects(t *testing.T) {
	t.Parallel()
	s, err := clusters(3, []int{5, 4}) // the followers are no majority
	must := mustDo(t)
	must(err)
	leaders, follower := s.Nodes()[:5], s.Nodes()[5:6]
	write := func(seconds int) {
		for i := range 5 * seconds {
			must(s.Write(leaders[i%5], "s", model.Draft{Key: []byte("other"), Value: []byte("v")}))
			must(s.Run(200 * time.Millisecond))
		}
	}
	follower[0].Follow(leaders[0], true)
	write(5)
	s.Cut(sim.Isolate("n8"))
	must(s.Write(leaders[0], "s", model.Draft{Key: []byte("k"), Kind: model.Tombstone}))
	if write(20); dead(leaders) != 0 || dead(follower) != 1 {
		t.Fatalf("while a member is cut off the leaders have %d tombstones, the follower %d; want 0 and 1", dead(leaders), dead(follower))
	}
	s.Heal()
	if write(20); dead(follower) != 0 {
		t.Error("the follower keeps the tombstone")
	}
}

// A follower's cluster retains nothing of an earlier incarnation of the upstream. It must not prune that
// incarnation, because the upstream has more of its writes.
func TestFollowerKeepsUpstreamReplicas(t *testing.T) {
	t.Parallel()
	must := mustDo(t)
	s, err := clusters(0, []int{2, 3}) // the followers are a majority
	must(err)
	upstream, follower := s.Nodes()[0], s.Nodes()[2]
	write := func(n *sim.Node, key string) {
		must(s.Write(n, "s", model.Draft{Key: []byte(key), Value: []byte("v")}))
		must(s.Run(10 * time.Second))
	}
	follower.Follow(upstream, true)
	write(upstream, "replaced")
	write(follower, "replaced")
	follower.Follow(upstream, false)
	write(upstream, "missed")

	// The upstream restarts, and is followed before it gets the missed write back from n1.
	s.Cut(sim.Isolate("n1"))
	s.Restart(upstream, false)
	must(s.Run(10 * time.Second))
	follower.Follow(upstream, true)
	write(upstream, "new")
	follower.Follow(upstream, false)
	s.Heal()
	must(s.Run(2 * time.Minute))

	follower.Follow(upstream, true)
	must(s.Run(time.Minute))
	if got := follower.Engine().Spaces()[0].Updates; got != 3 {
		t.Errorf("the follower retains %d updates, want 3", got)
	}
}

func followAndPause(seed int64, sizes []int) error {
	s, err := clusters(seed, sizes)
	if err != nil {
		return err
	}
	m := meeting{Sim: s, rng: rand.New(rand.NewSource(seed))}
	leaders, followers := s.Nodes()[:sizes[0]], s.Nodes()[sizes[0]:]
	for range 4 {
		if err := errors.Join(m.write(30), s.Run(m.upTo(time.Minute))); err != nil {
			return fmt.Errorf("apart: %w", err)
		}
		if n := m.any(); m.rng.Intn(2) == 0 && len(s.Nodes()) > len(sizes) {
			s.Restart(n, n == leaders[0] && len(leaders) == 1) // what only it knew would be gone
		}
		if seed%7 == 3 && len(followers) > 2 { // the first member that it hears may know nothing, either
			s.Restart(followers[0], false)
			s.Restart(followers[1], false)
		}
		followers[0].Follow(leaders[0], true)
		if err := m.write(30); err != nil {
			return fmt.Errorf("following: %w", err)
		}
		followers[0].Follow(leaders[0], false)
	}
	followers[0].Follow(leaders[0], true)
	err = s.Until(settled, "both have settled", func() bool { return agree(leaders) && agree(followers) && covers(followers[0], leaders[0]) })
	if err != nil {
		return err
	}
	err = s.Until(settled, "what was deleted is collected where it is followed", func() bool { return dead(leaders) == 0 })
	if err != nil {
		return err
	}
	for _, n := range followers {
		if leaders[0].Vector().Version(n.Engine().Self()) > 0 {
			return fmt.Errorf("%s has given something", n.Name())
		}
	}
	return s.Check()
}

// agree reports whether nodes are clean, and know and show the same.
func agree(all []*sim.Node) bool {
	for _, n := range all {
		if !n.Engine().Clean() || n.Vector().String() != all[0].Vector().String() || n.Engine().Spaces()[0].Hash != all[0].Engine().Spaces()[0].Hash {
			return false
		}
	}
	return true
}

// covers reports whether a node knows all that another one does.
func covers(n, other *sim.Node) bool {
	for r, version := range other.Vector().All() {
		if n.Vector().Version(r) < version && !n.Engine().IsVanished(r) {
			return false
		}
	}
	return true
}

// dead counts the tombstones on nodes.
func dead(all []*sim.Node) (n int) {
	for _, node := range all {
		n += node.Engine().Spaces()[0].Tombstones
	}
	return n
}
