package sim_test

import (
	"flag"
	"io"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

var departureSeeds = flag.Int("departure-seeds", 2, "how many seeds TestSwarmOfDepartures tries")

// All invariants hold, and collection resumes, when most nodes leave at once without the time for a handoff.
func TestSwarmOfDepartures(t *testing.T) {
	t.Parallel()
	eachSeed(t, "departure-seeds", *departureSeeds, func(seed int64, trace io.Writer) (*swarm, error) {
		fault := func(s *swarm) {
			if seed%2 == 1 {
				s.shiftPartition()
			}
			s.scaleDown()
		}
		return recovering(fault, &disks[0], engine.Unsafe{})(seed, trace)
	})
}

// scaleDown restarts the nodes that are down, and then makes all but one or two leave with short timeouts.
func (s *swarm) scaleDown() {
	s.stoppedNodes = true
	for _, n := range s.Nodes() {
		if !n.Up() {
			s.Restart(n, true)
		}
	}
	s.work(4 * time.Second)
	staying := 1 + s.rng.Intn(2)
	for _, i := range s.rng.Perm(len(s.Nodes())) {
		if s.numStaying() > staying {
			s.LeaveWithin(s.Nodes()[i], pick(s.rng, 0, 0, 20*time.Millisecond, 200*time.Millisecond))
		}
	}
}
