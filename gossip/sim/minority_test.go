package sim_test

import (
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// Four of five nodes hold a write, and its writer crashes. Whatever the fifth node does behind a
// partition, the write survives. It is lost only if that node may act without a majority (I19).
func TestMinorityKeepsWritesOfMajority(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		unsafe  engine.Unsafe
		retires []string
		want    string // the violated invariant
	}{
		{name: "retires the writer", retires: []string{"n1"}},
		{name: "retires all others", retires: []string{"n1", "n2", "n3", "n4"}},
		{name: "needs no majority", unsafe: engine.Unsafe{Minority: true}, retires: []string{"n1"}, want: "I19"},
	} {
		s := start(t, sim.Config{
			Nodes: 5, Link: sim.Link{Delay: sim.Constant(5 * time.Millisecond)}, Detect: time.Second,
			Engine: engine.Config{Collect: true, ReportInterval: time.Second, RemoveAfter: 5 * time.Second, Unsafe: tt.unsafe},
		})
		alone, writer := s.Node("n0"), s.Node("n1")
		for _, n := range s.Nodes() {
			remove(t, s, n, "k")
		}
		run(t, s, 20*time.Second) // nothing of the writer is retained
		s.Cut(sim.Isolate("n0"))
		put(t, s, writer, "held", "value")
		run(t, s, 5*time.Second)
		s.Crash(writer)
		for _, name := range tt.retires {
			if err := s.Retire(alone, s.Node(name)); err != nil {
				t.Fatal(err)
			}
		}
		run(t, s, 30*time.Second)
		s.Heal()
		err := s.Run(time.Minute)
		if v, ok := errors.AsType[*sim.Violation](err); ok != (tt.want != "") || ok && v.Invariant != tt.want {
			t.Errorf("%s: got %v, want the violation %q", tt.name, err, tt.want)
		}
		for _, n := range s.Nodes() {
			if got := get(n, "held"); tt.want == "" && n.Up() && got != "value" {
				t.Errorf("%s: %s shows %s", tt.name, n.Name(), got)
			}
		}
	}
}

// Bound allows time for a resync only if a node has missed a collected delete. Otherwise, an engine
// that ignores updates still violates the short bound (I10).
func TestBoundAfterCollection(t *testing.T) {
	t.Parallel()
	deaf := false
	s := start(t, sim.Config{
		Nodes: 3, Link: sim.Link{Delay: sim.Constant(5 * time.Millisecond)}, Detect: time.Second,
		Engine: engine.Config{Collect: true, ReportInterval: time.Second, RemoveAfter: 5 * time.Second},
		Tamper: func(_ *sim.Node, m *engine.Message) {
			if deaf {
				m.Batches = nil
			}
		},
	})
	run(t, s, 5*time.Second)
	short := s.Bound()
	s.Cut(sim.Isolate("n2"))
	remove(t, s, s.Node("n0"), "k")
	run(t, s, 30*time.Second)
	s.Heal()
	if got := s.Bound(); got <= short {
		t.Errorf("after a missed delete, the bound is %v, want more than %v", got, short)
	}
	run(t, s, 30*time.Second)
	deaf = true
	put(t, s, s.Node("n0"), "k", "value")
	took, err := s.Converge(0)
	if v, ok := errors.AsType[*sim.Violation](err); !ok || v.Invariant != "I10" || took != short {
		t.Errorf("got %v after %v, want a violation of I10 after %v", err, took, short)
	}
}

// The majority shrinks with each failure. The nodes that it has excluded cannot form another one, even
// when they outnumber it.
func TestExcludedNodesAreNoMajority(t *testing.T) {
	t.Parallel()
	s := start(t, sim.Config{
		Nodes: 5, Link: sim.Link{Delay: sim.Constant(5 * time.Millisecond)}, Detect: time.Second,
		Engine: engine.Config{Collect: true, ReportInterval: time.Second, RemoveAfter: 5 * time.Second},
	})
	run(t, s, 5*time.Second)
	for _, last := range []string{"n2", "n1"} {
		s.Heal()
		s.Cut(func(from, to string) bool { return (from <= last) != (to <= last) })
		run(t, s, 20*time.Second)
	}
	remove(t, s, s.Node("n0"), "a")
	remove(t, s, s.Node("n4"), "b")
	run(t, s, 30*time.Second)
	if two, three := dead(s.Nodes()[:2]), dead(s.Nodes()[2:]); two != 0 || three != 3 {
		t.Errorf("the two voters have %d tombstones, the excluded nodes %d; want 0 and 3", two, three)
	}
	s.Heal()
	run(t, s, 30*time.Second)
	s.Cut(func(from, to string) bool { return (from <= "n1") != (to <= "n1") })
	remove(t, s, s.Node("n0"), "c")
	remove(t, s, s.Node("n4"), "d")
	run(t, s, 30*time.Second)
	if two, three := dead(s.Nodes()[:2]), dead(s.Nodes()[2:]); two != 2 || three != 0 {
		t.Errorf("after all have returned, two nodes have %d tombstones, and three %d; want 2 and 0", two, three)
	}
}
