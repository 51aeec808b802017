package spec

import (
	"flag"
	"slices"
	"testing"
)

var (
	ops = flag.Int("ops", 3, "number of writes and deletes that TestDesign explores, from 3 to 5")
	cut = flag.Bool("cut", false, "let TestDesign truncate a batch within one replica")
)

// property is a claim about every reachable state.
type property struct {
	claim string
	holds func(design, *state) bool
}

// ofEachNode returns a property that holds if it holds for all nodes.
func ofEachNode(claim string, holds func(*state, *node) bool) *property {
	return &property{claim, func(_ design, s *state) bool {
		for i := range s.node {
			if !holds(s, &s.node[i]) {
				return false
			}
		}
		return true
	}}
}

var (
	staysDeleted = ofEachNode("a node that has applied a delete never shows a value that the deleter had seen",
		func(_ *state, n *node) bool { return n.retained&n.erased == 0 })

	cleanIsExact = ofEachNode("a clean node that covers a delete never shows a value that the deleter had seen",
		func(s *state, n *node) bool { return !n.clean() || n.retained&s.erasedBy(n.vector) == 0 })

	// cleanIsExact does not hold if a later update has replaced the delete; see TestReplacedDelete.
	cleanHidesDeleted = ofEachNode("a clean node that covers the latest update never shows a value that it has deleted",
		func(s *state, n *node) bool {
			return !n.clean() || n.retained&s.erasedBy(n.vector&s.written().latest()) == 0
		})

	keepsWrites = ofEachNode("a node that covers a write retains it, unless something supersedes it",
		func(s *state, n *node) bool { return n.retained.covers(s.written().latest() &^ s.deletes & n.vector) })

	converges = &property{"resyncs among all nodes end with all clean and equal", design.converges}
)

// converges reports whether rounds of resyncs, in which each node takes its turn with each peer,
// lead to a state that is clean, equal, and stable. A survey concludes only with all nodes.
func (d design) converges(from *state) bool {
	const maxRounds = 6
	s := *from
	for range maxRounds {
		before := s
		for i := range s.node {
			for j := range s.node {
				if i != j {
					s.fetch(i, j)
					d.advanceAccounted(&s)
					s.join(i, j)
					d.advanceAccounted(&s)
				}
			}
			if s.node[i].surveyed|1<<i == everyone {
				s.conclude(i, everyone)
				d.advanceAccounted(&s)
			}
		}
		if s == before {
			differs := func(n node) bool { return n.retained != s.node[0].retained }
			return s.agree(0, everyone) && !slices.ContainsFunc(s.node[:], differs)
		}
	}
	return false
}

func TestDesign(t *testing.T) {
	if *ops < 3 || *ops > maxOps {
		t.Fatalf("-ops=%d, want 3 to %d", *ops, maxOps)
	}
	// A node can need a resync for reasons outside the model, such as attaching a space. That
	// multiplies the states, so it is explored with one operation fewer.
	for name, d := range map[string]design{
		"exchanges": {ops: *ops, cutBatches: *cut},
		"resyncs":   {ops: *ops - 1, cutBatches: *cut, extraResyncs: true},
	} {
		t.Run(name, func(t *testing.T) {
			properties := []*property{staysDeleted, cleanHidesDeleted, keepsWrites, converges}
			r := d.explore(properties...)
			t.Logf("%d operations, %d states", d.ops, r.states)
			for _, p := range properties {
				if trace, ok := r.traces[p]; ok {
					t.Errorf("counterexample to %q:%s", p.claim, trace)
				}
			}
		})
	}
}

// Without either safeguard, a deleted value comes back on a node that has applied the delete.
func TestSafeguardsAreNeeded(t *testing.T) {
	for name, d := range map[string]design{
		"accounted vector": {ops: 2, extraResyncs: true, noAccounted: true},
		"majority":         {ops: 3, noMajority: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := d.explore(staysDeleted)
			trace, ok := r.traces[staysDeleted]
			if !ok {
				t.Fatalf("no counterexample to %q in %d states, want one", staysDeleted.claim, r.states)
			}
			t.Logf("counterexample after %d states:%s", r.states, trace)
		})
	}
}

// A documented limit: a node can miss a delete that a later update has replaced, and show the value
// until its next resync. That node has never applied the delete, so nothing comes back on it.
func TestReplacedDelete(t *testing.T) {
	r := design{ops: 3}.explore(cleanIsExact)
	trace, ok := r.traces[cleanIsExact]
	if !ok {
		t.Fatalf("no counterexample to %q in %d states; remove the limit from the documentation", cleanIsExact.claim, r.states)
	}
	t.Logf("counterexample after %d states:%s", r.states, trace)
}
