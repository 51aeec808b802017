//go:build long

package sim_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// regression is a run of a swarm that once violated an invariant.
//
// A seed reproduces its run only until the engine or the simulator changes. So each regression
// names the events that its scenario needs, and the test fails if its seed no longer produces them.
type regression struct {
	seed   int64 // where the violation was first seen; seedsFile may name a replacement
	cause  string
	events []string // keys of Sim.Counts or swarm.seen
}

// missing returns the events of the scenario that did not occur in a run.
func (r regression) missing(s *swarm) []string {
	counts := s.counts()
	return slices.DeleteFunc(slices.Clone(r.events), func(event string) bool { return counts[event] > 0 })
}

// Each regression still reaches its scenario, and violates no invariant.
func TestRegressions(t *testing.T) {
	t.Parallel()
	for _, group := range regressions {
		t.Run(group.name, func(t *testing.T) {
			t.Parallel()
			var stale []regression
			for _, r := range group.cases {
				name := fmt.Sprint("regression/", group.name, "/", r.seed)
				seed := recorded.seed(name, r.seed)
				s, err := group.run(seed, nil)
				if err != nil {
					t.Errorf("seed %d, for %q: %v", seed, r.cause, err)
				} else if missing := r.missing(s); len(missing) > 0 && *update {
					stale = append(stale, r)
				} else if len(missing) > 0 {
					t.Errorf("seed %d, for %q, no longer reaches %q; find another seed with\n"+
						"go test -tags long ./gossip/sim -run TestRegressions -update", seed, r.cause, missing)
				}
			}
			replaceSeeds(t, group.name, group.run, stale)
		})
	}
}

// replaceSeeds records a different new seed for each of the stale regressions.
func replaceSeeds(t *testing.T, group string, run scenario, stale []regression) {
	for seed := int64(0); len(stale) > 0; seed++ {
		if seed == maxSearch {
			t.Fatalf("none of %d seeds reaches %v", maxSearch, stale)
		}
		s, err := run(seed, nil)
		must(t, err)
		if i := slices.IndexFunc(stale, func(r regression) bool { return len(r.missing(s)) == 0 }); i >= 0 {
			recorded.set(t, fmt.Sprint("regression/", group, "/", stale[i].seed), seed)
			stale = slices.Delete(stale, i, i+1)
		}
	}
}

// ofModel returns the swarm of one model.
func ofModel(name string) scenario { return modelScenario(fewNodes, inTwoSpaces(name)) }

var regressions = []struct {
	name  string
	run   scenario
	cases []regression
}{
	{"swarm", swarmOptions{}.run, []regression{
		{51407, "during a resync, the peer collected tombstones after comparing hashes and before listing dots",
			[]string{"tombstone collected", "horizon rebased", "dead update removed"}},
		{20829, "two dirty nodes had each collected tombstones that the other lacked",
			[]string{"tombstone collected", "horizon rebased"}},
		{106123, "a replica was pruned while a catch-up was sending its updates",
			[]string{"replica vanished", "catch-up"}},
		{30096, "the writes of a node that was declared lost were withdrawn, so the values that they had superseded were lost too",
			[]string{"false retirement", "node began anew"}},
		{205592, "an update that was waiting for a dependency crowded the dependency out of every exchange",
			[]string{"dependency", "held replica"}},
		{207442, "a new epoch equaled that of an earlier incarnation that no peer had mentioned",
			[]string{"clock stepped back", "new epoch"}},
		{309377, "two nodes each regarded the other as an outdated incarnation",
			[]string{"clock stepped back", "new epoch"}},
		{402297, "a node resynced with a new node that was clean only because it had no state, not even retirement records",
			[]string{"replica vanished", "horizon rebased"}},
		{307364, "no node was clean, and a relay kept the others from giving up their horizons",
			[]string{"relay", "horizon given up"}},
		{807498, "two dirty nodes stopped waiting for a resync while a partition hid the clean nodes",
			[]string{"horizon given up", "cut in halves", "tombstone collected"}},
		{825786, "one node regarded its peer as outdated, the peer regarded it as retired, and neither could learn that from another node",
			[]string{"clock stepped back", "false retirement", "node began anew"}},
		{881647, "an update that one resync proved dead was removed when the node reached the vector of another resync, before it had the superseding update",
			[]string{"dead update removed", "horizon rebased"}},
		{843787, "no node was clean, and a node resynced with a peer that had adopted floors but not yet the state that they imply",
			[]string{"tombstone collected", "update repaired", "horizon rebased"}},
		{920550, "no node was clean, and a node became clean by resyncing with a peer that needed a resync itself",
			[]string{"tombstone collected", "dead update removed", "horizon rebased"}},
		{935617, "a dirty node that had adopted a floor became clean by resyncing with a peer that was further behind",
			[]string{"tombstone collected", "dead update removed", "horizon rebased"}},
		{934848, "a node gave up its horizon because it had agreed with a clean peer, although it had since received dead updates from another",
			[]string{"horizon given up", "dead update removed"}},
		{500426, "the convergence bound did not allow for a catch-up window of one byte",
			[]string{"catch-up"}},
		{851015, "the convergence bound did not allow for nodes that had not yet heard of a retirement",
			[]string{"retire"}},
		{919675, "the convergence bound did not allow for split digests that took about an Interval to arrive",
			[]string{"digest in parts"}},
		{865328, "two empty nodes agreed, and mistook that for agreement with the node whose updates they had to reject",
			[]string{"batch refused"}},
		{1929, "a node had no room for the replicas in a dirty peer's horizon, but resynced with that peer",
			[]string{"small tables", "horizon rebased"}},
		{8208743, "I17 did not allow for an update that reached some nodes after they had agreed to prune its replica",
			[]string{"replica vanished", "late message"}},
		{8400817, "a node waited forever for a dependency that had been lost with the incarnation that wrote it",
			[]string{"Deps exception: incarnation has ended"}},
		{8205332, "I17 did not allow for a member's new incarnation that had not agreed to prune a replica",
			[]string{"replica vanished", "new epoch"}},
		{8309367, "I5 did not allow for replicas that the sender of an open hole had pruned",
			[]string{"I5 exception: vanished replica"}},
		{8202924, "I6 did not allow for a node that withdrew a tombstone that others had collected",
			[]string{"tombstone collected", "I3 exception: withdrawn update", "node began anew"}},
		{9703228, "the node with the highest floors crashed during a resync, and no other peer qualified to complete it",
			[]string{"tombstone collected", "crash", "horizon rebased"}},
		{9501441, "a resync waited for updates below its sender's floor, which only another resync could deliver",
			[]string{"tombstone collected", "horizon rebased"}},
		{9300003, "one short update made a message that named many replicas exceed its size limit",
			[]string{"digest in parts"}},
		{500, "reports left no room for the fields that an open hole needs, and the batches dropped as a result used up the budget of those without holes",
			[]string{"digest in parts", "report", "open hole"}},
		{9992860, "I5 did not allow for a dirty sender that had heard of updates that arrived after their replica was pruned",
			[]string{"I5 exception: vanished replica"}},
		{10025862, "a replica was pruned while it was behind its horizon, and still counted as behind",
			[]string{"replica vanished", "I5 exception: vanished replica"}},
		{9904218, "the parts of one digest evicted those of another, so no exchange finished before the next one began",
			[]string{"digest in parts", "time-out"}},
		{15128712527019, "a node retracted writes that had incorrect timestamps, but had no room for the new replica needed to reissue them",
			[]string{"small tables", "clock ran ahead", "held replica"}},
		{30073009169560, "a node resynced with the same relay again and again, and never with a peer that could make it clean",
			[]string{"relay", "round trips longer than an Interval", "horizon rebased"}},
	}},
	{"clocks", swarmOptions{clocks: true}.run, []regression{
		{10311302, "a node withdrew the writes of a retired incarnation, and the checker mistook that for collection",
			[]string{"writes with new times", "tombstone collected"}},
	}},
	{"disks", withDisks, []regression{
		{6022450, "a process crashed between learning of its retirement and starting a new incarnation, and restarted with invalid updates",
			[]string{"false retirement", "restart with state"}},
		{6022480, "a node wrote and started a new incarnation in one event, and the checker could not account for the updates",
			[]string{"new epoch", "restart with state"}},
		{6061704, "an update of a pruned replica was lost, and the checker did not expect the value that it had superseded",
			[]string{"replica vanished", "restart with state"}},
		{6064469, "in a cluster with long names, an update of a pruned replica was lost, and the checker did not expect the value that it had superseded",
			[]string{"replica vanished", "digest in parts"}},
		{7005399, "an update replaced one that was waiting for a dependency, and the checker expected the wait to restart",
			[]string{"Deps exception: incarnation has ended"}},
		{5701901393008, "a SYN with a sketch and many exceptions was sent in parts, which peers reject, so no resync could end",
			[]string{"digest in parts"}},
		{7112349, "a message sized for a datagram was sent over a link with a lower limit",
			[]string{"links", "digest in parts"}},
		{7124981, "I17 did not allow for all nodes restarting from older copies of their disks and pruning a replica again",
			[]string{"restart from an old copy", "replica vanished"}},
		{7116839, "no clean node could complete the resyncs of two others, which waited forever for one that could",
			[]string{"horizon rebased", "update repaired"}},
		{7153815, "I3 did not allow for a dirty node that retained a value of which one superseder had not arrived and another was itself superseded",
			[]string{"open hole", "dead update removed"}},
		{7170157, "one digest was assembled from the parts of two answers that were split at different points",
			[]string{"digest in parts"}},
		{7163677, "I10 did not allow for a node that had to resync after restarting from its disk",
			[]string{"restart with state", "horizon rebased"}},
		{7304203, "two incarnations of a node chose the same epoch by chance, because neither had heard of the other",
			[]string{"clock stepped back", "new epoch"}},
		{7193330, "three nodes waited for an update that its writer had withdrawn, and the only clean node did not attach all spaces",
			[]string{"horizon given up", "relay"}},
		{7401251, "a node answered a request that had overtaken the news that a replica was pruned",
			[]string{"replica vanished", "late message"}},
		{7412255, "a node learned that an incarnation was retired, but not that others had more of its updates, and so pruned it",
			[]string{"false retirement", "replica vanished"}},
		{7421651, "a new node replaced a tombstone with a value that did not record what the tombstone had deleted, and then accepted the deleted value",
			[]string{"tombstone collected", "update repaired"}},
		{7690096, "I17 did not allow for a node that was paused while leaving, and that the others no longer waited for",
			[]string{"leave", "pause", "replica vanished"}},
		{7484268, "I6 did not allow for a node that was declared lost while it was running behind a partition",
			[]string{"retire", "cut in halves"}},
		{7676025, "a node resynced with a peer that lacked an update whose superseder had been lost, treated the update as dead, and ended its resync",
			[]string{"dead update removed", "horizon rebased", "update repaired"}},
		{7664928, "a lost message carried the update that closed a hole in a later message, and the receiver still treated the hole as closed",
			[]string{"closed hole", "message lost"}},
		{6008547, "a round trip took longer than an Interval, so no exchange finished before the next one began",
			[]string{"time-out"}},
		{7772104, "I5 did not allow for a dirty sender that had pruned a replica but still had it in its horizon",
			[]string{"I5 exception: vanished replica"}},
		{503, "a new node received a value and its tombstone from a relay, and kept the value because the tombstone had been superseded",
			[]string{"relay", "horizon rebased"}},
	}},
	{"churn", recovering((*swarm).replaceUnderNewName, nil, engine.Unsafe{}), []regression{
		{4497267265013, "a node that needed a resync dropped a superseded tombstone, and then accepted the deleted value from a relay",
			[]string{"relay", "horizon rebased"}},
	}},
	{"restarts", recovering((*swarm).restartInAnyOrder, &disks[0], engine.Unsafe{}), []regression{
		{4497267265086, "a node that needed a resync dropped a tombstone of a pruned replica, and then accepted the deleted value from a peer",
			[]string{"replica vanished", "restart with state"}},
		{8880000000288, "a node withdrew an expired value of a pruned replica, and then accepted the value that it had replaced",
			[]string{"replica vanished", "restart with state", "update expired"}},
		{23734540459501, "a restart forgot two voters that had left and returned, so both sides of a partition had a majority",
			[]string{"replica vanished", "restart with state"}},
	}},
	{"map", ofModel("map"), []regression{
		{832, "a new node learned of pruned replicas, and was clean without the updates that had superseded theirs",
			[]string{"replica vanished", "restart without state"}},
		{1042, "an update reached a node after the node had agreed to prune its replica, but before it learned of the pruning",
			[]string{"replica vanished"}},
	}},
	{"register", ofModel("register"), []regression{
		{1138, "a new node learned of pruned replicas, and was clean without the updates that had superseded theirs",
			[]string{"replica vanished", "dead update removed"}},
	}},
	{"set", ofModel("set"), []regression{
		{1407, "a new node received dead updates from a peer that had not heard of a pruning",
			[]string{"replica vanished", "horizon rebased"}},
		{1284, "the oracle applied updates out of timestamp order, although their contexts omit dead updates",
			[]string{"tombstone collected", "dead update removed"}},
		{31000231, "I3 did not allow for the last two nodes, both dirty, disagreeing about a collected update that another update had replaced",
			[]string{"tombstone collected", "dead update removed", "horizon given up"}},
	}},
	{"log", ofModel("log"), []regression{
		{739, "no node was clean, and one retained updates of a replica that the others had pruned",
			[]string{"replica vanished", "dead update removed"}},
		{98, "one node regarded its peer as outdated, and the peer regarded it as retired",
			[]string{"clock stepped back", "node began anew"}},
	}},
	{"counter", ofModel("counter"), []regression{
		{81, "a replica's clock was rejected as too far ahead, and the replica was then pruned",
			[]string{"HLC exception: clock far ahead"}},
		{1317, "after the clock stepped back, a new epoch equaled that of an earlier incarnation that no reachable peer knew of",
			[]string{"clock stepped back", "new epoch"}},
	}},
	{"presence", ofModel("presence"), []regression{
		{1053, "a presence delete remained after a later one had been collected and that one's replica pruned",
			[]string{"replica vanished", "tombstone collected", "dead update removed"}},
		{1859, "of the last two nodes, both dirty, only one had collected a tombstone, and it then took back the deleted value",
			[]string{"tombstone collected", "dead update removed"}},
	}},
}
