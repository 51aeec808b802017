//go:build long

package sim_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// runVanishing is a recovery swarm in which any number of nodes vanish for good, mostly while a
// partition heals. No node is retired. The survivors must become clean and equal, acknowledge each
// other's new writes, and collect if they can. A quarter of the seeds have ExcludeAfter, so that
// both sides collect.
func (w swarmOptions) runVanishing(seed int64, trace io.Writer) (*swarm, error) {
	// A main fault configures fast collection. This swarm does not run the steps that inject it.
	w.mainFault = func(*swarm) {}
	w.initialSync = true
	w.correctClocks = true
	w.excludes = seed%4 == 3
	s, err := newSwarm(seed, w, trace)
	if err != nil {
		return nil, err
	}
	s.stoppedNodes = true

	for range 1 + s.rng.Intn(2) {
		if err := s.vanishDuringHeal(); err != nil {
			return s, err
		}
	}
	if err := s.finish(); err != nil {
		return s, err
	}
	return s, s.checkSurvivors()
}

// survivors returns the nodes that are up.
func (s *swarm) survivors() []*sim.Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes()), func(n *sim.Node) bool { return !n.Up() })
}

// awaitSynced runs until every node has finished its initial sync. A node that has not may need a
// majority for its repair.
func (s *swarm) awaitSynced() error {
	return s.Until(5*time.Minute, "all nodes are synced", func() bool {
		return !slices.ContainsFunc(s.survivors(), (*sim.Node).Starting)
	})
}

// vanishDuringHeal partitions the cluster for long enough to collect, heals it, and crashes some of
// the nodes, usually as soon as a node has learned that it needs a resync.
func (s *swarm) vanishDuringHeal() error {
	for s.numStaying() < 3 {
		s.join()
	}
	if err := s.awaitSynced(); err != nil {
		return err
	}
	s.workFor(2)

	// Cut off up to half of the nodes. New nodes may then make that side the larger one.
	isAway := map[string]bool{}
	nodes := s.survivors()
	for _, i := range s.rng.Perm(len(nodes))[:1+s.rng.Intn(len(nodes)/2)] {
		isAway[nodes[i].Name()] = true
	}
	var extra int
	if chance(s.rng, 3) {
		extra = len(nodes) - 2*len(isAway) + 1
	}
	for i := range extra {
		isAway[s.name(s.joined+i)] = true
	}
	s.Cut(func(from, to string) bool { return isAway[from] != isAway[to] })
	for range extra {
		s.join()
	}
	s.workFor(2)

	before := s.collectedOnSides(isAway)
	s.workFor(8)
	if after := s.collectedOnSides(isAway); after[true] > before[true] && after[false] > before[false] {
		s.seen["both sides collected"]++
	}

	s.Heal()
	needsResync := func(n *sim.Node) bool { return n.Engine().IsUnsure() }
	for end := s.Now().Add(3 * time.Second); s.Now().Before(end) && !slices.ContainsFunc(s.survivors(), needsResync); {
		if err := s.Step(); err != nil {
			return err
		}
	}

	// One node that has finished its initial sync survives.
	nodes = s.survivors()
	s.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	spared := slices.IndexFunc(nodes, func(n *sim.Node) bool { return !n.Starting() })
	nodes = slices.Delete(nodes, spared, spared+1)
	for _, n := range nodes[:1+s.rng.Intn(len(nodes))] {
		if err := s.Run(pick(s.rng, 0, 0, 50*time.Millisecond, 400*time.Millisecond)); err != nil {
			return err
		}
		if slices.ContainsFunc(s.survivors(), needsResync) {
			s.seen["vanished during a repair"]++
		}
		s.Crash(n)
	}
	return s.Run(time.Second)
}

// workFor writes for some seconds.
func (s *swarm) workFor(seconds int) {
	for range 2 * seconds {
		s.work(time.Second / 2)
	}
}

// collectedOnSides returns how many updates the nodes on each side of a partition have collected.
func (s *swarm) collectedOnSides(side map[string]bool) map[bool]uint64 {
	collected := map[bool]uint64{}
	for _, n := range s.survivors() {
		collected[side[n.Name()]] += n.Engine().Stats().Collected
	}
	return collected
}

// checkSurvivors checks that the nodes that are up become clean and equal, acknowledge a new delete
// by each of them, and collect their tombstones.
func (s *swarm) checkSurvivors() error {
	nodes := s.survivors()
	isUnready := func(n *sim.Node) bool { return !n.Engine().Clean() || n.Starting() }
	err := s.Until(time.Minute, "the survivors are synced, clean, and equal", func() bool {
		return !slices.ContainsFunc(nodes, isUnready) && s.Converged()
	})
	if err != nil {
		return s.describeSurvivors(err)
	}

	var written []clock.Dot
	for _, n := range nodes {
		if n.Model("a") == nil {
			continue
		}
		if err := s.Write(n, "a", model.Draft{Kind: model.Tombstone, Key: []byte("last")}); err != nil {
			return err
		}
		written = append(written, s.lastOf(n))
	}
	withholds := func(n *sim.Node) bool {
		return slices.ContainsFunc(written, func(d clock.Dot) bool {
			seen, _ := n.Engine().Reflects(d)
			return !seen || n.Engine().IsInDoubt(d)
		})
	}
	err = s.Until(time.Minute, "the survivors acknowledge each other's writes", func() bool {
		return !slices.ContainsFunc(nodes, withholds)
	})
	if err != nil {
		return s.describeSurvivors(err)
	}

	// Relays collect nothing, so they attach their spaces first.
	s.attachLate()
	mustCollect := func(n *sim.Node) bool { return n.Engine().HasMajority(n.Clock()) }
	err = s.Until(time.Minute, "the survivors have collected all tombstones", func() bool {
		return waitingTombstones(nodes) == 0 || !slices.ContainsFunc(nodes, mustCollect)
	})
	if err != nil {
		return s.describeSurvivors(err)
	}
	if waitingTombstones(nodes) == 0 {
		s.seen["collection resumed"]++
	}
	return s.Check()
}

// describeSurvivors adds the state of each survivor to an error.
func (s *swarm) describeSurvivors(err error) error {
	for _, n := range s.survivors() {
		e := n.Engine()
		_, why := e.Stable()
		err = errors.Join(err, fmt.Errorf("%s: clean %t, needs a resync %t, starting %t, majority %t, debt %v, waits for %q",
			n.Name(), e.Clean(), e.IsUnsure(), n.Starting(), e.HasMajority(n.Clock()), e.Debt(), why))
	}
	return err
}
