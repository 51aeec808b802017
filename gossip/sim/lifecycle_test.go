//go:build long

package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// longestVector returns the length of the longest vector on any node that is up.
func longestVector(s *sim.Sim) int {
	k := 0
	for _, n := range s.Nodes() {
		if n.Up() {
			k = max(k, n.Engine().Vector().Len())
		}
	}
	return k
}

// A node that restarts repeatedly and overwrites its earlier writes leaves only its current
// incarnation in the vectors (I14). A key that it never overwrites keeps one more entry.
func TestRestartsLeaveNothingBehind(t *testing.T) {
	t.Parallel()
	s := collectingCluster(t, 4)
	n := s.Node("n0")
	put(t, s, n, "kept", "value")
	for i := range 100 {
		for k := range 5 {
			put(t, s, n, fmt.Sprint("k", k), fmt.Sprint(i))
		}
		converge(t, s, time.Minute)
		n = s.Restart(n, false)
		must(t, s.Until(time.Minute, "the restarted node is admitted", admitted(n)))
	}
	put(t, s, n, "k0", "last")
	if err := s.Until(time.Minute, "the vectors are short", func() bool { return longestVector(s) <= 4+2 }); err != nil {
		t.Fatalf("%v: %v", err, s.Node("n1").Engine().Vector())
	}
	converge(t, s, time.Minute)
	if got := get(s.Node("n3"), "kept"); got != "value" {
		t.Errorf(`the key that was never overwritten is %q, want "value"`, got)
	}
	if got := get(s.Node("n3"), "k4"); got != "99" {
		t.Errorf(`k4 = %q, want "99"`, got)
	}
	before := s.Counts()["report"]
	run(t, s, 10*time.Second) // let the last reports spread
	before = s.Counts()["report"] - before
	quiet := s.Counts()["report"]
	run(t, s, time.Minute)
	if got := s.Counts()["report"]; got != quiet {
		t.Errorf("%d reports in an idle minute, want 0 (%d in the 10 seconds before)", got-quiet, before)
	}
}

// Nodes that join, write, and leave cost one retirement record per name, and disappear from the
// vectors as soon as the churn pauses.
func TestChurnIsBounded(t *testing.T) {
	t.Parallel()
	s := collectingCluster(t, 3)
	var last *sim.Node
	worst := 0
	for i := range *churn {
		n := s.Join(fmt.Sprint("guest", i))
		must(t, s.Until(10*time.Second, "the visitor is admitted", admitted(n)))
		put(t, s, n, "visitor", n.Name())
		put(t, s, n, n.Name(), "was here")
		remove(t, s, n, n.Name())
		s.Leave(n)
		must(t, s.Until(10*time.Second, "the visitor has left", func() bool { return !n.Up() }))
		last, worst = n, max(worst, longestVector(s))
		if i%20 != 19 {
			continue
		}
		limit := 3 + 2 // the members, and the last visitor, whose key is still live
		if err := s.Until(time.Minute, "the vectors are short", func() bool { return longestVector(s) <= limit && tombstones(s.Nodes()) == 0 }); err != nil {
			t.Fatalf("%v: %v, %d tombstones", err, s.Node("n1").Engine().Vector(), tombstones(s.Nodes()))
		}
	}
	t.Logf("longest vector %d", worst)
	for _, n := range s.Nodes()[:3] {
		if got := get(n, "visitor"); got != last.Name() {
			t.Errorf("%s shows %q, want %q", n.Name(), got, last.Name())
		}
		if got := len(n.Engine().Retired()); got > *churn {
			t.Errorf("%s has %d retirement records, want at most %d", n.Name(), got, *churn)
		}
	}
}

// Nodes that left gracefully do not count toward the majority. Nodes that crashed do, until they
// are declared lost.
func TestRetirementAndMajority(t *testing.T) {
	t.Parallel()
	s := collectingCluster(t, 7)
	for i, n := range s.Nodes() {
		put(t, s, n, fmt.Sprint("k", i), "value")
	}
	converge(t, s, time.Minute)
	for _, name := range []string{"n6", "n5"} {
		s.Leave(s.Node(name))
		must(t, s.Until(10*time.Second, name+" has left", func() bool { return !s.Node(name).Up() }))
	}
	at := s.Node("n0")
	remove(t, s, at, "k6")
	must(t, s.Until(time.Minute, "five of five have collected", func() bool { return tombstones(s.Nodes()) == 0 }))
	for _, name := range []string{"n2", "n3", "n4"} {
		s.Crash(s.Node(name))
	}
	remove(t, s, at, "k5")
	run(t, s, 2*time.Minute)
	if _, why := at.Engine().Stable(); waitingTombstones(s.Nodes()) == 0 || !slices.Contains(why, "2 of 5 known nodes are members: no majority") {
		t.Fatalf("%d tombstones remain, with the reasons %q; want some, for lack of a majority", tombstones(s.Nodes()), why)
	}
	if err := s.Retire(at, s.Node("n1")); !errors.Is(err, engine.ErrAlive) {
		t.Errorf("Retire of a live node = %v, want ErrAlive", err)
	}
	for _, name := range []string{"n2", "n3"} {
		must(t, s.Retire(at, s.Node(name)))
	}
	if err := s.Until(time.Minute, "two of three have collected", func() bool { return waitingTombstones(s.Nodes()) == 0 }); err != nil {
		_, why := at.Engine().Stable()
		t.Fatalf("%v: %q", err, why)
	}
	if r := at.Engine().Reserve(); r.Tombstones != 1 || !slices.Equal(r.Nodes, []string{"n4"}) {
		t.Errorf("Reserve() = %+v, want one tombstone for n4", r)
	}
	must(t, emptyReserves(s))
	converge(t, s, time.Minute)
	if got := get(at, "k3"); got != "value" {
		t.Errorf(`the key that a lost node wrote is %q, want "value"`, got)
	}
}

// A running node that was declared lost starts a new incarnation. It reissues the writes that no
// other node had, and values deleted in the meantime stay deleted (I7).
func TestLostNodeReturns(t *testing.T) {
	t.Parallel()
	s := collectingCluster(t, 3)
	lost := s.Node("n2")
	for i := range 10 {
		put(t, s, lost, fmt.Sprint("k", i), "value")
	}
	converge(t, s, time.Minute)
	s.Cut(sim.Isolate("n2"))
	put(t, s, lost, "alone", "value")
	put(t, s, lost, "k0", "changed alone")
	s.Forget(s.Node("n0"), lost)
	s.Forget(s.Node("n1"), lost)
	self := lost.Engine().Self()
	must(t, s.Retire(s.Node("n0"), lost))
	for i := range 10 {
		remove(t, s, s.Node("n1"), fmt.Sprint("k", i))
	}
	must(t, s.Until(time.Minute, "the others have collected", func() bool {
		return s.Node("n0").Engine().Spaces()[0].Updates+s.Node("n1").Engine().Spaces()[0].Updates == 0
	}))
	s.Heal()
	s.Recall(s.Node("n0"), lost)
	s.Recall(s.Node("n1"), lost)
	converge(t, s, time.Minute)
	for _, n := range s.Nodes() {
		if got := n.Engine().Spaces()[0].Updates; got != 2 || get(n, "alone") != "value" || get(n, "k0") != "changed alone" {
			t.Errorf(`%s has %d updates, alone = %q, k0 = %q; want 2, "value", "changed alone"`, n.Name(), got, get(n, "alone"), get(n, "k0"))
		}
	}
	if now := lost.Engine().Self(); now.Epoch <= self.Epoch || lost.Engine().Stats().Anew != 1 {
		t.Errorf("the node is %v after %d new incarnations, want one new incarnation after %v", now, lost.Engine().Stats().Anew, self)
	}
	if err := s.Until(time.Minute, "the first incarnation is pruned", func() bool { return longestVector(s) <= 3 }); err != nil {
		t.Error(err)
	}
}

// handOff makes a replaced process hand its updates to a node that joins for this purpose and then
// leaves. It returns the number of updates handed off.
func handOff(t *testing.T, s *sim.Sim, old *sim.Replaced) int {
	t.Helper()
	handoff := s.Join("handoff")
	must(t, s.Until(10*time.Second, "the handoff node is admitted", admitted(handoff)))
	n := old.HandOver(handoff)
	must(t, s.Until(10*time.Second, "another node has the handed-off updates", handoff.Engine().HasPassedOn))
	s.Leave(handoff)
	converge(t, s, time.Minute)
	return n
}

// The writes and deletes that a partitioned process made before it was replaced keep their true
// age, so later writes and deletes on other nodes win.
func TestHandoffKeepsTimestamps(t *testing.T) {
	for _, ahead := range []time.Duration{0, time.Hour} {
		c := newMapCluster(t, 4)
		x := c.Nodes()[3]
		for _, key := range []string{"overwritten", "deleted", "gone"} {
			c.set(3, key, "initial")
		}
		c.run(5 * time.Second)
		c.Cut(sim.Isolate(x.Name()))
		x.SetClock(ahead)
		c.run(30 * time.Second)
		for _, key := range []string{"alone", "overwritten", "deleted"} {
			c.set(3, key, "alone")
		}
		must(t, c.m(3).Delete(t.Context(), "gone"))
		c.run(5 * time.Second)
		x.SetClock(0)
		old := x.Replace()
		c.Heal()
		c.run(5 * time.Second)
		c.want("before the handoff", "alone", "")
		c.want("before the handoff", "gone", "initial")
		c.set(0, "overwritten", "later")
		must(t, c.m(1).Delete(t.Context(), "deleted"))
		c.run(5 * time.Second)
		if got := handOff(t, c.Sim, old); got != 4 {
			t.Errorf("handed off %d updates, want 4", got)
		}
		when := "after a handoff from a clock " + ahead.String() + " ahead"
		c.want(when, "alone", "alone")
		c.want(when, "gone", "")
		c.want(when, "overwritten", "later")
		c.want(when, "deleted", "")
	}
}

// A replaced process can hand off its updates even after its incarnation has been pruned.
func TestHandoffAfterPruning(t *testing.T) {
	t.Parallel()
	s := collectingCluster(t, 4)
	x := s.Node("n3")
	put(t, s, x, "k", "first")
	converge(t, s, time.Minute)
	run(t, s, 10*time.Second)
	replica := x.Engine().Self()
	s.Cut(sim.Isolate(x.Name()))
	put(t, s, x, "alone", "value")
	old := x.Replace()
	s.Heal()
	put(t, s, s.Node("n0"), "k", "second")
	must(t, s.Until(time.Minute, "the replaced incarnation is pruned", func() bool { return s.Node("n1").Engine().IsVanished(replica) }))
	if got := handOff(t, s, old); got != 1 {
		t.Errorf("handed off %d updates, want 1", got)
	}
	for _, n := range s.Nodes()[:4] {
		if get(n, "alone") != "value" || get(n, "k") != "second" {
			t.Errorf(`%s has alone = %q and k = %q, want "value" and "second"`, n.Name(), get(n, "alone"), get(n, "k"))
		}
	}
}

// A handed-off update is applied even if its dependency was lost with the writer. If the dependency
// still exists, it is applied first.
func TestHandoffWithDependency(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{true, false} {
		s := start(t, sim.Config{Nodes: 4, Link: sim.Link{Delay: sim.Uniform(0, 5*time.Millisecond)}})
		x, writer, other := s.Node("n2"), s.Node("n3"), s.Node("n0")
		s.Cut(func(from, to string) bool {
			return (from == x.Name() || from == writer.Name()) != (to == x.Name() || to == writer.Name())
		})
		put(t, s, writer, "first", "value")
		first := clock.Dot{Replica: writer.Engine().Self(), Version: 1}
		must(t, s.Until(10*time.Second, "the process has the dependency", func() bool { return x.Engine().Vector().Covers(first) }))
		must(t, s.Write(x, "s", model.Draft{Key: []byte("second"), Value: []byte("value"), Deps: []clock.Dot{first}}))
		if lost {
			s.Crash(writer)
		}
		old := x.Replace()
		s.Heal()
		if got := handOff(t, s, old); got != 1 {
			t.Errorf("handed off %d updates, want 1", got)
		}
		if got := get(other, "second"); got != "value" {
			t.Errorf(`dependency lost: %t; n0 has %q, want "value"`, lost, got)
		}
	}
}
