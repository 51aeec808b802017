package sim_test

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

var recoverySeeds = flag.Int("recovery-seeds", 1, "how many seeds each swarm of collection and recovery tries")

// Each of these faults lasts long enough for some nodes to collect deletes that the others miss. No
// deleted value comes back, no write is lost, and in the end all nodes are clean and collect again.
func TestSwarmOfRecovery(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		run  scenario
	}{
		{"partitions", recovering((*swarm).shift, nil, engine.Unsafe{})},
		{"restarts", recovering((*swarm).restartInAnyOrder, &disks[0], engine.Unsafe{})},
		{"churn", recovering((*swarm).replaceUnderNewName, nil, engine.Unsafe{})},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			eachSeed(t, "recovery-seeds", *recoverySeeds, tt.run).expect(t, 2, "tombstone collected", "collection resumed")
		})
	}
}

// recovering returns the scenario of a collecting cluster with one main fault. With odd seeds, the
// faults of the basic swarm occur too, but rarely.
func recovering(fault func(*swarm), disk *sim.Disk, unsafe engine.Unsafe) scenario {
	return func(seed int64, trace io.Writer) (*swarm, error) {
		s, err := weakness{main: fault, unsafe: unsafe, disk: disk}.run(seed, trace)
		if err != nil || seed%2 == 1 {
			return s, err
		}
		err = s.Until(time.Minute, "all nodes are clean, and have collected all tombstones", func() bool {
			return tombstones(s.Sim) == 0 && !slices.ContainsFunc(s.Nodes(), func(n *sim.Node) bool { return n.Up() && !n.Engine().Clean() })
		})
		for _, n := range s.Nodes() {
			if _, why := n.Engine().Stable(); err != nil && n.Up() {
				err = fmt.Errorf("%w\n%s: clean %t, waits for %q", err, n.Name(), n.Engine().Clean(), why)
			}
		}
		s.seen["collection resumed"]++
		return s, err
	}
}

// drawRecovery makes a cluster collect quickly. It has so many keys that some are not written again
// after they were deleted.
func (s *swarm) drawRecovery(cfg *sim.Config, fault func(*swarm)) {
	cfg.Engine.Collect, cfg.Engine.RemoveAfter, cfg.Engine.MaxReplicas = true, time.Second, 0
	cfg.Engine.ReportInterval, cfg.Detect = 200*time.Millisecond, 500*time.Millisecond
	s.padding = "" // long names make reports slow, and the runs expensive
	s.events, s.pace, s.keys, s.deletes, s.burst, s.relays = s.events/3+15, 2*time.Second, 20, 2, 3, 20
	others := s.faults
	s.faults = make([]func(*swarm), 8)
	s.faults[0] = fault
	if cfg.Seed%2 == 0 {
		cfg.Spaces = nil // relays collect nothing
		return
	}
	s.faults[1] = func(s *swarm) {
		if do := pick(s.rng, others...); do != nil {
			do(s)
		}
	}
}

// shift replaces all cuts with a new partition.
func (s *swarm) shift() {
	s.Heal()
	s.Cut(sim.Halves(s.rng, s.Nodes()))
}

// work writes and lets time pass. A violation is reported by the next step of the swarm.
func (s *swarm) work(d time.Duration) {
	for range 4 {
		if s.alive() > 0 {
			_ = s.write()
		}
		_ = s.Run(d / 4)
	}
}

// restartInAnyOrder stops all nodes in order, and starts them from their disks in another order.
// The nodes that are running go on writing and deleting.
func (s *swarm) restartInAnyOrder() {
	if s.seen["orderly restart"]++; s.seen["orderly restart"] > 2 {
		return
	}
	nodes := slices.DeleteFunc(slices.Clone(s.Nodes()), func(n *sim.Node) bool { return !n.Up() })
	s.died = true
	s.resumeAll()
	for _, i := range s.rng.Perm(len(nodes)) {
		s.Leave(nodes[i])
		_ = s.Until(10*time.Second, "it has left", func() bool { return !nodes[i].Up() })
		s.work(pick(s.rng, 0, 4*time.Second))
	}
	for _, i := range s.rng.Perm(len(nodes)) {
		s.Restart(nodes[i], true)
		s.work(pick(s.rng, 0, 4*time.Second))
	}
}

// replaceUnderNewName kills a node and starts another one, as a Kubernetes Deployment does.
func (s *swarm) replaceUnderNewName() {
	if s.joined >= 12 {
		return
	}
	s.seen["replaced under a new name"]++
	victim := s.living()
	s.join()
	s.work(2 * time.Second)
	s.Crash(victim)
	s.died = true
	crashed := s.Now()
	collects := func(n *sim.Node) bool { return n.Up() && n.Engine().StableTime().Time().After(crashed) }
	for i := 0; i < 20 && !slices.ContainsFunc(s.Nodes(), collects); i++ {
		s.work(time.Second) // a majority must outlive the next round of reports
	}
	// On a distant, lossy network, each lost message delays that round by a Timeout.
	for i := 0; s.far && i < 100 && !slices.ContainsFunc(s.Nodes(), collects); i++ {
		_ = s.Run(time.Second)
	}
}
