//go:build long

package sim_test

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

var autoscalingSeeds = flag.Int("autoscaling-seeds", 1, "how many seeds each swarm of autoscaling tries")

// All invariants hold, and collection resumes without an operator. Processes that crash during their startup need
// no option for that, and no exception in the checker. Losing most of the nodes needs ExcludeAfter.
func TestSwarmOfAutoscaling(t *testing.T) {
	t.Parallel()
	const unsynced, forced = "crash before the initial sync", "exclusion without a majority"
	for _, tt := range []struct {
		name  string
		opts  swarmOptions
		event string
	}{
		{"crash loops", swarmOptions{mainFault: (*swarm).crashLoop, initialSync: true}, unsynced},
		{"partitions during startup", swarmOptions{mainFault: (*swarm).partitionNewcomers, initialSync: true}, "initial sync"},
		{"scale-downs", swarmOptions{mainFault: (*swarm).scaleDown, initialSync: true, excludes: true}, forced},
		{"long partitions", swarmOptions{mainFault: (*swarm).shiftPartition, excludes: true}, forced},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			eachSeed(t, "autoscaling-seeds", *autoscalingSeeds, tt.opts.runRecovery).expect(t, 4, tt.event, "collection resumed")
		})
	}
}

// startNewcomers starts n nodes, unless the cluster would then have had more than limit.
func (s *swarm) startNewcomers(n, limit int) []*sim.Node {
	if s.joined+n > limit {
		return nil
	}
	before := len(s.Nodes())
	for range n {
		s.join()
	}
	return slices.Clone(s.Nodes()[before:])
}

// crashLoop starts as many nodes as the cluster has, and crashes them all. They cannot sync, because no message
// reaches them. Some of them get no message out either.
func (s *swarm) crashLoop() {
	if slices.ContainsFunc(s.Nodes(), func(n *sim.Node) bool { return n.Up() && n.Starting() }) {
		return
	}
	canaries := s.startNewcomers(s.numStaying(), 15)
	for _, n := range canaries {
		isMute := chance(s.rng, 3)
		s.Cut(func(from, to string) bool { return to == n.Name() || (isMute && from == n.Name()) })
	}
	s.work(pick(s.rng, 0, 200*time.Millisecond, time.Second))
	for _, n := range canaries {
		s.Crash(n)
	}
	s.Heal()
	s.stoppedNodes = true
}

// partitionNewcomers starts some nodes, and partitions the cluster at a random stage of their startup.
func (s *swarm) partitionNewcomers() {
	s.Heal()
	s.work(pick(s.rng, 2*time.Second, 5*time.Second))
	s.startNewcomers(1+s.rng.Intn(3), 9)
	s.work(time.Duration(s.rng.Int63n(int64(2 * time.Second))))
	s.shiftPartition()
}

// scaleDown starts a few nodes, and then kills up to all but one of the nodes at once, whether they are synced or not.
func (s *swarm) scaleDown() {
	s.startNewcomers(s.rng.Intn(4), 14)
	s.work(pick(s.rng, 200*time.Millisecond, 3*time.Second))
	for keep := 1 + s.rng.Intn(3); s.numStaying() > keep; {
		s.Crash(s.randomUpNode())
	}
	s.stoppedNodes = true
}
