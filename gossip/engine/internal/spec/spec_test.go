package spec

import (
	"flag"
	"math/bits"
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

	cleanIsExact = ofEachNode("a clean node that covers a delete, and does not owe it, never shows a value that the deleter had seen",
		func(s *state, n *node) bool { return !n.clean() || n.retained&s.erasedBy(n.vector&^n.debt) == 0 })

	// cleanIsExact does not hold if a later update has replaced the delete; see TestReplacedDelete.
	cleanHidesDeleted = ofEachNode("a clean node that covers the latest update never shows a value that it has deleted, unless it owes that update",
		func(s *state, n *node) bool {
			return !n.clean() || n.retained&s.erasedBy(n.vector&s.written().latest()&^n.debt) == 0
		})

	keepsWrites = ofEachNode("a node that covers a write retains it, unless something supersedes it",
		func(s *state, n *node) bool { return n.retained.covers(s.written().latest() &^ s.deletes & n.vector) })
)

// converges returns the property that every group of survivors converges. It remembers the runs
// that have converged, so it is for one exploration.
func converges() *property {
	known := map[run]bool{}
	return &property{"whichever nodes vanish, resyncs leave the survivors clean and equal", func(d design, s *state) bool {
		for survivors := group(1); survivors <= everyone; survivors++ {
			if !d.converges(newRun(*s, survivors), maxRounds, known) {
				return false
			}
		}
		return true
	}}
}

const maxRounds = 6

// run is a state from which only the survivors act.
type run struct {
	state     state
	survivors group
}

// newRun returns a run without the ghost fields and the states of the vanished nodes, which cannot
// affect it.
func newRun(s state, survivors group) run {
	s.erases = [maxOps]set{}
	for i := range s.node {
		s.node[i].erased = 0
		if !survivors.has(i) {
			s.node[i] = node{wrote: s.node[i].wrote}
		}
	}
	return run{s, survivors}
}

// converges reports whether rounds of resyncs, in which each survivor takes its turn with each
// other one, lead to a state in which they are clean, equal, and stable.
func (d design) converges(r run, rounds int, known map[run]bool) bool {
	if known[r] || rounds == 0 {
		return known[r]
	}

	next := r
	for i := range next.state.node {
		if r.survivors.has(i) {
			d.takeTurn(&next.state, i, r.survivors)
		}
	}

	if next == r {
		known[r] = r.state.areEqual(r.survivors)
	} else {
		known[r] = d.converges(next, rounds-1, known)
	}
	return known[r]
}

// takeTurn makes node i resync with the other members, and conclude its survey if that is complete.
func (d design) takeTurn(s *state, i int, members group) {
	for j := range s.node {
		if i != j && members.has(j) {
			s.fetch(i, j)
			d.advanceAccounted(s)
			s.join(i, j)
			d.advanceAccounted(s)
		}
	}

	if n := &s.node[i]; !n.clean() && members&^n.surveyed == 1<<i {
		s.conclude(i, members)
		d.advanceAccounted(s)
	}
}

// areEqual reports whether these members are clean, and have the same vector and the same update.
func (s *state) areEqual(members group) bool {
	first := bits.TrailingZeros8(uint8(members))
	for j := range s.node {
		if members.has(j) && s.node[j].retained != s.node[first].retained {
			return false
		}
	}
	return s.agree(first, members)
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
			properties := []*property{staysDeleted, cleanHidesDeleted, keepsWrites, converges()}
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

// Without the accounted vector or the majority condition of collection, a deleted value comes back
// on a node that has applied the delete. Without debts, a clean node shows one and cannot tell.
func TestSafeguardsAreNeeded(t *testing.T) {
	for _, tt := range []struct {
		name    string
		without design
		breaks  *property
	}{
		{"accounted vector", design{ops: 2, extraResyncs: true, noAccounted: true}, staysDeleted},
		{"majority", design{ops: 3, noMajority: true}, staysDeleted},
		{"debts", design{ops: 2, noDebts: true}, cleanHidesDeleted},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := tt.without.explore(tt.breaks)
			trace, ok := r.traces[tt.breaks]
			if !ok {
				t.Fatalf("no counterexample to %q in %d states, want one", tt.breaks.claim, r.states)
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
