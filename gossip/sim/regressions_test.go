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

// Each regression still reaches its scenario, and violates nothing.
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
		if err != nil {
			t.Fatal(err)
		}
		if i := slices.IndexFunc(stale, func(r regression) bool { return len(r.missing(s)) == 0 }); i >= 0 {
			recorded.set(t, fmt.Sprint("regression/", group, "/", stale[i].seed), seed)
			stale = slices.Delete(stale, i, i+1)
		}
	}
}

// ofModel returns the swarm of one model.
func ofModel(name string) scenario { return ofModels(fewNodes, inTwoSpaces(name)) }

var regressions = []struct {
	name  string
	run   scenario
	cases []regression
}{
	{"swarm", swarmOptions{}.run, []regression{
		{51407, "the peer of a resync collected tombstones between the hashes and the dots of the union",
			[]string{"tombstone collected", "horizon rebased", "dead update removed"}},
		{20829, "two that were dirty had each collected what the other did not know of",
			[]string{"tombstone collected", "horizon rebased"}},
		{106123, "a replica vanished while its updates were being sent to one who caught up",
			[]string{"replica vanished", "catch-up"}},
		{30096, "what a node wrote that was declared lost was taken away, and with it what it had superseded",
			[]string{"false retirement", "node began anew"}},
		{205592, "an update that had to wait for another took the room of that one in every exchange",
			[]string{"dependency", "held replica"}},
		{207442, "a new epoch was the millisecond of an earlier life of which nobody had told",
			[]string{"clock stepped back", "new epoch"}},
		{309377, "two nodes took each other for earlier lives",
			[]string{"clock stepped back", "new epoch"}},
		{402297, "a node resynced with a newcomer that was clean because it knew nothing, not even what was over",
			[]string{"replica vanished", "horizon rebased"}},
		{307364, "nobody was clean, and one that relayed kept the others from giving up",
			[]string{"relay", "horizon given up"}},
		{807498, "two that were dirty gave up waiting for a reset while a partition hid those who were clean",
			[]string{"horizon given up", "cut in halves", "tombstone collected"}},
		{825786, "two took each other, one for an earlier life, the other for one that is over, and only the other could know",
			[]string{"clock stepped back", "false retirement", "node began anew"}},
		{881647, "what a resync showed to be dead went once all was known that the peer of another one knew, not why it was dead",
			[]string{"dead update removed", "horizon rebased"}},
		{843787, "nobody was clean, and one resynced with another that had taken over floors, and not yet what comes with them",
			[]string{"tombstone collected", "update repaired", "horizon rebased"}},
		{920550, "nobody was clean, and one that resynced with another that waited for a resync called itself clean",
			[]string{"tombstone collected", "dead update removed", "horizon rebased"}},
		{935617, "who waited, and had taken over a floor, resynced with one that did not know so much, and called itself clean",
			[]string{"tombstone collected", "dead update removed", "horizon rebased"}},
		{934848, "one gave up that had agreed with the clean one before it took what is dead from another",
			[]string{"horizon given up", "dead update removed"}},
		{500426, "who caught up had a window of one byte, for which the bound on agreement made no allowance",
			[]string{"catch-up"}},
		{851015, "some had not heard yet who was declared lost, for which the bound on agreement made no allowance",
			[]string{"retire"}},
		{919675, "digests went in parts, and took about an Interval, for which the bound on agreement made no allowance",
			[]string{"digest in parts"}},
		{865328, "two that knew nothing agreed, and took that for agreement with the one whose updates they had to refuse",
			[]string{"batch refused"}},
		{1929, "a table had no room for what a dirty node said is missing, and resynced with it",
			[]string{"small tables", "horizon rebased"}},
		{8208743, "an update came late to some who had agreed that its replica may vanish, for which I17 made no allowance",
			[]string{"replica vanished", "late message"}},
		{8400817, "an update was awaited for ever on which another one builds, and which had gone with the life in which it was written",
			[]string{"Deps exception: incarnation has ended"}},
		{8205332, "a member had begun a new life that had not agreed that a replica may vanish, for which I17 made no allowance",
			[]string{"replica vanished", "new epoch"}},
		{8309367, "replicas had vanished at the sender of an open hole, for which I5 made no allowance",
			[]string{"I5 exception: vanished replica"}},
		{8202924, "a node ended its life before a tombstone that others had collected, for which I6 made no allowance",
			[]string{"tombstone collected", "I3 exception: withdrawn update", "node began anew"}},
		{9703228, "who had collected more died while it sent that, and nobody was taken for one who knows enough",
			[]string{"tombstone collected", "crash", "horizon rebased"}},
		{9501441, "a resync waited for updates below what its sender had collected, which only the next resync could bring",
			[]string{"tombstone collected", "horizon rebased"}},
		{9300003, "a message with the names of many replicas was longer than its limit, for the sake of one short update",
			[]string{"digest in parts"}},
		{500, "reports left no room for what goes with an open hole, and what was cut for that used up the budget of what has none",
			[]string{"digest in parts", "report", "open hole"}},
		{9992860, "what a dirty sender had heard of a life came after that had vanished, for which I5 made no allowance",
			[]string{"I5 exception: vanished replica"}},
		{10025862, "a replica was forgotten that was behind its horizon, and still counted as such",
			[]string{"replica vanished", "I5 exception: vanished replica"}},
		{9904218, "parts of a digest displaced those of another one, and no exchange ended before the next one began",
			[]string{"digest in parts", "time-out"}},
		{15128712527019, "a node retracted writes that had incorrect timestamps, but had no room for the new replica needed to reissue them",
			[]string{"small tables", "clock ran ahead", "held replica"}},
		{30073009169560, "a node resynced with the same relay again and again, and never with a peer that could make it clean",
			[]string{"relay", "round trips longer than an Interval", "horizon rebased"}},
	}},
	{"clocks", swarmOptions{clocks: true}.run, []regression{
		{10311302, "a node took away what it had written in a life that was over, and the check took it for collected",
			[]string{"writes with new times", "tombstone collected"}},
	}},
	{"disks", withDisks, []regression{
		{6022450, "a process ended between hearing that its life is over and beginning the next one, and went on with updates that do not count",
			[]string{"false retirement", "restart with state"}},
		{6022480, "a node wrote and began another life in one event, which the check took for updates out of nowhere",
			[]string{"new epoch", "restart with state"}},
		{6061704, "an update whose life had vanished was lost, and the check did not expect what it had hidden",
			[]string{"replica vanished", "restart with state"}},
		{6064469, "an update whose life had vanished was lost in a cluster with long names, and the check did not expect what it had hidden",
			[]string{"replica vanished", "digest in parts"}},
		{7005399, "an update took the place of one that had waited for what it builds on, and the check wanted it to wait anew",
			[]string{"Deps exception: incarnation has ended"}},
		{5701901393008, "a SYN with a sketch and many exceptions was sent in parts, which peers reject, so no resync could end",
			[]string{"digest in parts"}},
		{7112349, "a message that fits into a datagram went over a link, which takes only shorter ones",
			[]string{"links", "digest in parts"}},
		{7124981, "all nodes began again from older copies and agreed once more, for which I17 made no allowance",
			[]string{"restart from an old copy", "replica vanished"}},
		{7116839, "no clean node could tell what two others lack, who waited for one that can for ever",
			[]string{"horizon rebased", "update repaired"}},
		{7153815, "a dirty node had what an update hides that was not there yet, and what hid it as well had been hidden, for which I3 made no allowance",
			[]string{"open hole", "dead update removed"}},
		{7170157, "parts of two answers were put together to one digest, which had been cut at different places",
			[]string{"digest in parts"}},
		{7163677, "a node that had come back from its disk had to resync, for which I10 made no allowance",
			[]string{"restart with state", "horizon rebased"}},
		{7304203, "two lives of a node took the same epoch at random, as neither had heard of the other",
			[]string{"clock stepped back", "new epoch"}},
		{7193330, "three waited for an update that its writer had taken back, and the one clean node did not attach all spaces",
			[]string{"horizon given up", "relay"}},
		{7401251, "a node heard that a replica had vanished after it had answered a request that overtook this news",
			[]string{"replica vanished", "late message"}},
		{7412255, "a node heard that a life was over, and not how much more others knew of it: so it let that vanish",
			[]string{"false retirement", "replica vanished"}},
		{7421651, "a newcomer dropped a delete for a value that does not say what the delete had hidden, and got that afterwards",
			[]string{"tombstone collected", "update repaired"}},
		{7690096, "a node was suspended while it left, and not waited for any more, for which I17 made no allowance",
			[]string{"leave", "pause", "replica vanished"}},
		{7484268, "a node was declared lost that lived behind a cut, for which I6 made no allowance",
			[]string{"retire", "cut in halves"}},
		{7676025, "who resynced with a node that had lost an update with the life that replaced it took that for dead, and called itself sure",
			[]string{"dead update removed", "horizon rebased", "update repaired"}},
		{7664928, "a message was lost with the update that closed a hole in a later one, and the receiver took the hole for closed",
			[]string{"closed hole", "message lost"}},
		{6008547, "a round trip took longer than an Interval, and no exchange ended before the next one began",
			[]string{"time-out"}},
		{7772104, "a replica had vanished at a dirty sender, which still had it in its horizon, for which I5 made no allowance",
			[]string{"I5 exception: vanished replica"}},
		{503, "a new node received a value and its tombstone from a relay, and kept the value because the tombstone had been superseded",
			[]string{"relay", "horizon rebased"}},
	}},
	{"churn", recovering((*swarm).replaceUnderNewName, nil, engine.Unsafe{}), []regression{
		{4497267265013, "an unsure node dropped a superseded tombstone, and then accepted the deleted value from a relay",
			[]string{"relay", "horizon rebased"}},
	}},
	{"restarts", recovering((*swarm).restartInAnyOrder, &disks[0], engine.Unsafe{}), []regression{
		{4497267265086, "an unsure node dropped a tombstone written by a vanished replica, and then accepted the deleted value from a peer",
			[]string{"replica vanished", "restart with state"}},
		{8880000000288, "a node withdrew an expired value of a pruned replica, and then accepted the value that it had replaced",
			[]string{"replica vanished", "restart with state", "update expired"}},
		{23734540459501, "a restart forgot two voters that had left and returned, so both sides of a partition had a majority",
			[]string{"replica vanished", "restart with state"}},
	}},
	{"map", ofModel("map"), []regression{
		{832, "a newcomer heard of replicas that had vanished, and was clean without what took their place",
			[]string{"replica vanished", "restart without state"}},
		{1042, "an update came late to a node that had agreed that its replica may vanish, before it heard that it had",
			[]string{"replica vanished"}},
	}},
	{"register", ofModel("register"), []regression{
		{1138, "a newcomer heard of replicas that had vanished, and was clean without what took their place",
			[]string{"replica vanished", "dead update removed"}},
	}},
	{"set", ofModel("set"), []regression{
		{1407, "a newcomer got what was dead from somebody who had not heard of what had vanished",
			[]string{"replica vanished", "horizon rebased"}},
		{1284, "the oracle was given updates in another order than that of time, beside contexts that leave out what is dead",
			[]string{"tombstone collected", "dead update removed"}},
		{31000231, "the last two nodes, both dirty, disagreed about a collected update that another update had replaced, for which I3 made no allowance",
			[]string{"tombstone collected", "dead update removed", "horizon given up"}},
	}},
	{"log", ofModel("log"), []regression{
		{739, "nobody was clean, and one kept updates of a replica that had vanished for the others",
			[]string{"replica vanished", "dead update removed"}},
		{98, "two took each other, one for an earlier life, the other for one that is over",
			[]string{"clock stepped back", "node began anew"}},
	}},
	{"counter", ofModel("counter"), []regression{
		{81, "a clock was too far ahead to be believed, and its replica had vanished",
			[]string{"HLC exception: clock far ahead"}},
		{1317, "a new epoch was an earlier life's, of which nobody there had heard: the clock had stepped back",
			[]string{"clock stepped back", "new epoch"}},
	}},
	{"presence", ofModel("presence"), []regression{
		{1053, "a withdrawal stayed over which a later one had been collected, whose replica had vanished",
			[]string{"replica vanished", "tombstone collected", "dead update removed"}},
		{1859, "of the last two, both dirty, one had collected what the other had not, and had back what that supersedes",
			[]string{"tombstone collected", "dead update removed"}},
	}},
}
