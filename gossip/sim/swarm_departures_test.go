//go:build long

package sim_test

import (
	"flag"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

var departureSeeds = flag.Int("departure-seeds", 1, "how many seeds TestSwarmOfDepartures tries")

// All invariants hold, and collection resumes, when most nodes leave at once without the time for a handoff.
// Odd seeds add partitions and other faults, which may cost the majority.
func TestSwarmOfDepartures(t *testing.T) {
	t.Parallel()
	eachSeed(t, "departure-seeds", *departureSeeds, func(seed int64, trace io.Writer) (*swarm, error) {
		fault := func(s *swarm) {
			if seed%2 == 1 {
				s.splitAfterRestarts()
			}
			s.leaveHastily()
		}
		// A wrong clock causes false alarms of I17. The last node collects its own deletes and then withdraws them, to correct
		// their timestamps. They stay in effect, but the checker no longer counts them.
		s, err := swarmOptions{mainFault: fault, disk: &disks[0], initialSync: true, correctClocks: true}.run(seed, trace)
		if err != nil || seed%2 == 1 {
			return s, err
		}

		canRepair := func(n *sim.Node) bool { return n.Up() && !n.Engine().IsUnsure() }
		err = s.Until(time.Minute, "all tombstones are collected, or no node is left to repair the others", func() bool {
			return waitingTombstones(s.Nodes()) == 0 || !slices.ContainsFunc(s.Nodes(), canRepair)
		})
		if err != nil || !slices.ContainsFunc(s.Nodes(), canRepair) {
			return s, err
		}
		return s, emptyReserves(s.Sim)
	})
}

// splitAfterRestarts heals the network, restarts the nodes that are down, and then partitions it if all nodes are clean.
// A partition during their return would cause false alarms of I7, because both sides may have collected. A side may then
// collect a delete without the deleted value (D4), or become clean without the only node that knows of a delete (D2).
func (s *swarm) splitAfterRestarts() {
	s.Heal()
	s.restartAndWork()
	isDirty := func(n *sim.Node) bool { return n.Up() && !n.Engine().Clean() }
	if !slices.ContainsFunc(s.Nodes(), isDirty) {
		s.shiftPartition()
	}
}

func (s *swarm) restartAndWork() {
	s.stoppedNodes = true
	for _, n := range s.Nodes() {
		if !n.Up() {
			s.Restart(n, true)
		}
	}
	s.work(4 * time.Second)
}

// leaveHastily restarts the nodes that are down, and then makes all but one or two leave with short timeouts.
func (s *swarm) leaveHastily() {
	s.restartAndWork()
	staying := 1 + s.rng.Intn(2)
	for _, i := range s.rng.Perm(len(s.Nodes())) {
		if s.numStaying() > staying {
			s.LeaveWithin(s.Nodes()[i], pick(s.rng, 0, 0, 20*time.Millisecond, 200*time.Millisecond))
		}
	}
}
