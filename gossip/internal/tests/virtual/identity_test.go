//go:build long || race

package virtual

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A node restarts after its clock was set back by an hour, so the cluster knows a later incarnation
// of it. It writes right away, moves to an epoch above all that it sees, and loses nothing. So do
// the incarnations after it.
func TestClockSetBackBeforeRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		b, c := fixture.Start(t, net, "b"), fixture.Start(t, net, "c")
		before := clock.Replica{Node: "a", Epoch: uint64(time.Now().Add(time.Hour).UnixMilli())}
		net.Inject("b", transport.Stream, forgedMessage(b, before, before, 0,
			forgedUpdate(time.Now(), "kept", "first incarnation"), forgedUpdate(time.Now(), "changed", "first incarnation")))
		fixture.Eventually(t, 5*time.Second, "c has the writes of the first incarnation", c.Has("changed", "first incarnation"))

		seen := before
		for incarnation := range 3 {
			registry := prometheus.NewPedanticRegistry()
			low := clock.Replica{Node: "a", Epoch: uint64(time.Now().UnixMilli())} // the node may replace this epoch at once
			a := fixture.Start(t, net, "a", fixture.Metrics(registry))
			if low.Compare(seen) >= 0 {
				t.Fatalf("the node starts as %v, want it below %v for this test", low, seen)
			}
			value := fmt.Sprint("incarnation ", incarnation)
			for i := range 5 {
				a.Set(t, fmt.Sprint("early ", i), value)
			}
			a.Set(t, "changed", value)
			fixture.Eventually(t, 10*time.Second, "all nodes agree", fixture.Agree(a, b, c))
			self := a.Status().Self
			if self.Epoch <= seen.Epoch {
				t.Errorf("Self = %v, want a later epoch than %v", self, seen)
			}
			if n := fixture.Scrape(t, registry)[`scuttlebutt_epochs_total{node="a"}`]; n != 1 {
				t.Errorf("scuttlebutt_epochs_total = %v, want 1", n)
			}
			a.Set(t, "more", value)
			fixture.Eventually(t, 5*time.Second, "b and c have the new write", func() bool {
				return b.Has("more", value)() && c.Has("more", value)() && b.Status().Vector.Version(self) == a.Status().Vector.Version(self)
			})
			for _, p := range []*fixture.Node{a, b, c} {
				if !p.Has("kept", "first incarnation")() || !p.Has("changed", value)() {
					t.Errorf("%s, incarnation %d: the key kept or changed has the wrong value", p.Name, incarnation)
				}
			}
			fixture.CheckInvariants(t, a, b, c)
			fixture.Must(t, a.Close())
			seen = self
		}
	})
}

// Another process writes under a live node's replica ID, with versions that the node has not
// reached. The node moves to a new epoch, and both sets of updates reach all nodes. The test has it
// find the conflict in a round, before its own write spreads, because there would otherwise be a
// fork.
func TestForeignWritesUnderOwnIdentity(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		rounds := func(c *gossip.Config) { c.RoundsOnly = true }
		peers := []*fixture.Node{fixture.Start(t, net, "a", rounds), fixture.Start(t, net, "b", rounds), fixture.Start(t, net, "c", rounds)}
		a, b := peers[0], peers[1]
		a.Set(t, "own", "v")
		fixture.Eventually(t, 5*time.Second, "b has the write", b.Has("own", "v"))
		old := a.Status().Self
		net.Inject("b", transport.Stream, forgedMessage(b, stranger, old, 1,
			forgedUpdate(time.Now(), "foreign", "w"), forgedUpdate(time.Now(), "foreign too", "w")))
		synctest.Wait()
		net.SetLink("a", "c", memnet.Faults{Loss: 1, Streams: true}) // so that c gets no other version 2
		a.Set(t, "meanwhile", "v")                                   // version 2, like the first foreign one
		fixture.Eventually(t, 10*time.Second, "c has the foreign writes", peers[2].Has("foreign too", "w"))
		net.ResetLink("a", "c")
		fixture.Eventually(t, 10*time.Second, "all nodes agree", fixture.Agree(peers...))
		if s := a.Status(); s.Self.Epoch <= old.Epoch || s.Stats.Epochs != 1 {
			t.Errorf("Self = %v, was %v, after %d new epochs; want one later epoch", s.Self, old, s.Stats.Epochs)
		}
		a.Set(t, "later", "v")
		for key, value := range map[string]string{"own": "v", "meanwhile": "v", "later": "v", "foreign": "w", "foreign too": "w"} {
			for _, p := range peers {
				fixture.Eventually(t, 10*time.Second, p.Name+" has "+key, p.Has(key, value))
			}
		}
		fixture.Eventually(t, 10*time.Second, "all agree again", fixture.Agree(peers...))
		fixture.CheckInvariants(t, peers...)
	})
}

// One dot has two contents. Whichever of them wins the comparison, the nodes count or repair the
// fork, end with the content that its live owner wrote, and keep replicating.
func TestForkIsResolved(t *testing.T) {
	replaced := 0
	for i := range 6 {
		bubble.Test(t, func(t *testing.T) {
			if injectFork(t, fmt.Sprint("other content ", i)) {
				replaced++
			}
		})
	}
	if replaced == 0 || replaced == 6 {
		t.Errorf("the forged content won %d times of 6, want both outcomes", replaced)
	}
}

// injectFork gives one of four nodes a second content for a dot, and reports whether it replaced
// the first.
func injectFork(t *testing.T, content string) bool {
	net := memnet.New(memnet.Config{Faults: memnet.Faults{MaxDelay: 10 * time.Millisecond}})
	registry := prometheus.NewPedanticRegistry()
	var peers []*fixture.Node
	for _, name := range nodeNames(4) {
		peers = append(peers, fixture.Start(t, net, name, fixture.Metrics(registry)))
	}
	a, b := peers[0], peers[1]
	a.Set(t, "k", "content")
	fixture.Eventually(t, 5*time.Second, "all nodes have the write", fixture.Agree(peers...))
	self := a.Status().Self
	net.Inject("b", transport.Stream, forgedMessage(b, stranger, self, 0, forgedUpdate(time.Now(), "k", content)))
	synctest.Wait()
	if s := b.Status().Stats; s.Forks != 1 {
		t.Errorf("b counts %d forks, want 1", s.Forks)
	}
	shown, _ := b.Map.Get("k")
	if shown != content && shown != "content" {
		t.Errorf("b shows %q, want one of the two contents", shown)
	}
	time.Sleep(time.Minute)
	fixture.Eventually(t, time.Minute, "all nodes agree", fixture.Agree(peers...))
	for _, p := range peers {
		if !p.Has("k", "content")() { // the owner is alive, and has written its value again
			v, _ := p.Map.Get("k")
			t.Errorf("%s shows %q, want the owner's content", p.Name, v)
		}
	}
	if shown == content { // b has withdrawn an update, so it needs a resync, which spreads the other content
		metered := fixture.Scrape(t, registry)
		for _, name := range []string{"forks", "repairs", "repaired_updates"} {
			sum := 0.0
			for _, p := range peers {
				sum += metered[fmt.Sprintf("scuttlebutt_%s_total{node=%q}", name, p.Name)]
			}
			if sum == 0 {
				t.Errorf("scuttlebutt_%s_total is 0 on all nodes", name)
			}
		}
	}
	for _, p := range peers {
		p.Set(t, "by "+p.Name, "v")
	}
	fixture.Eventually(t, 10*time.Second, "all nodes have the later writes", func() bool {
		for _, p := range peers {
			if p.Map.Len() != 5 {
				return false
			}
		}
		return true
	})
	fixture.CheckInvariants(t, peers...)
	return shown == content
}
