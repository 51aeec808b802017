package sim

import "math/rand"

// Cut describes a network partition. It reports whether messages from one node to another are
// dropped, and must always give the same answer for the same pair.
type Cut func(from, to string) bool

// Halves returns a cut that splits nodes at random into two sides. If there are at least two nodes,
// neither side is empty. All other nodes are on the first side.
func Halves(rng *rand.Rand, nodes []*Node) Cut {
	side := draw(rng, nodes)
	return func(from, to string) bool { return side[from] != side[to] }
}

// Isolate returns a cut that separates the named node from all others.
func Isolate(name string) Cut {
	return func(from, to string) bool { return (from == name) != (to == name) }
}

// OneWay returns a cut that splits nodes at random into two sides, and drops the messages between
// them in one direction only.
func OneWay(rng *rand.Rand, nodes []*Node) Cut {
	side := draw(rng, nodes)
	return func(from, to string) bool { return side[from] && !side[to] }
}

// draw puts each node on a side.
func draw(rng *rand.Rand, nodes []*Node) map[string]bool {
	side := make(map[string]bool, len(nodes))
	for {
		second := 0
		for _, n := range nodes {
			if side[n.name] = rng.Intn(2) == 0; side[n.name] {
				second++
			}
		}
		if len(nodes) < 2 || second > 0 && second < len(nodes) {
			return side
		}
	}
}

// Cut adds a partition to those in effect. A message is delivered only if no cut drops it. Messages
// already in flight still arrive, except on live links, which break.
func (s *Sim) Cut(c Cut) {
	s.cuts = append(s.cuts, c)
	s.trace.event(s, "cut")
	s.noticeAll()
	s.relink()
}

// Heal removes all cuts.
func (s *Sim) Heal() {
	s.cuts = nil
	s.trace.event(s, "heal")
	s.noticeAll()
	s.relink()
}

// isCut reports whether messages between two nodes are lost.
func (s *Sim) isCut(from, to *Node) bool {
	for _, c := range s.cuts {
		if c(from.name, to.name) {
			return true
		}
	}
	return false
}
