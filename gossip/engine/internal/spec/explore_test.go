package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// result is the outcome of an exploration.
type result struct {
	states int
	traces map[*property]string // a shortest counterexample for each property that has one
}

// explore visits the reachable states breadth-first and checks the properties in each. It stops
// early only if all of the properties have failed.
func (d design) explore(properties ...*property) result {
	var (
		queue   = []state{{}}
		parents = []int{0}
		visited = map[state]struct{}{{}: {}}
		traces  = map[*property]string{}
		steps   []step
	)
	for at := 0; at < len(queue) && len(traces) < len(properties); at++ {
		s := queue[at]
		for _, p := range properties {
			if traces[p] == "" && !p.holds(d, &s) {
				var path []state
				for i := at; i > 0; i = parents[i] {
					path = append(path, queue[i])
				}
				slices.Reverse(path)
				traces[p] = d.trace(path)
			}
		}
		steps = d.steps(steps[:0], &s)
		for _, st := range steps {
			next := d.do(s, st)
			if next == s {
				continue
			}
			key := next.canonical()
			if _, ok := visited[key]; !ok {
				visited[key] = struct{}{}
				queue, parents = append(queue, next), append(parents, at)
			}
		}
	}
	return result{len(queue), traces}
}

// canonical renames the nodes in order of their updates. The nodes are interchangeable, so one
// state stands for all that differ from it only in names.
func (s *state) canonical() state {
	var order [nodes]int
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order[:], func(i, j int) int {
		a, b := &s.node[i], &s.node[j]
		return cmp.Or(int(a.wrote)-int(b.wrote), int(a.vector)-int(b.vector))
	})
	c := *s
	for to, from := range order {
		c.node[to] = s.node[from]
		c.node[to].surveyed = 0
		for peerTo, peerFrom := range order {
			if s.node[from].surveyed.has(peerFrom) {
				c.node[to].surveyed |= 1 << peerTo
			}
		}
	}
	return c
}

// trace describes the steps that lead from the initial state through these states. Each line ends
// with the new state of the node that acted.
func (d design) trace(path []state) string {
	var b strings.Builder
	var s state
	for _, next := range path {
		steps := d.steps(nil, &s)
		st := steps[slices.IndexFunc(steps, func(st step) bool { return d.do(s, st) == next })]
		fmt.Fprintf(&b, "\n%-36v %v", st, next.node[st.node])
		s = next
	}
	return b.String()
}

const names = "abc"

func (s set) String() string   { return list(uint8(s), "12345678") }
func (g group) String() string { return list(uint8(g), names) }

func list(mask uint8, labels string) string {
	var all []string
	for i, label := range labels {
		if mask>>i&1 != 0 {
			all = append(all, string(label))
		}
	}
	return "{" + strings.Join(all, ",") + "}"
}

func (n node) String() string {
	status := "clean"
	if n.needsResync {
		status = "resync"
	} else if !n.clean() {
		status = "behind"
	}
	return fmt.Sprintf("%-6s V=%v A=%v retains %v owes %v", status, n.vector, n.accounted, n.retained, n.debt)
}

func (st step) String() string {
	n, p := names[st.node], names[st.peer]
	switch st.action {
	case write:
		return fmt.Sprintf("%c writes at time %d", n, st.time+1)
	case remove:
		return fmt.Sprintf("%c deletes at time %d", n, st.time+1)
	case applyBatch:
		return fmt.Sprintf("%c applies the batch %v from %c", n, st.batch, p)
	case fetch:
		return fmt.Sprintf("%c fetches from %c", n, p)
	case join:
		return fmt.Sprintf("%c joins %c", n, p)
	case requireResync:
		return fmt.Sprintf("%c needs a resync", n)
	case conclude:
		return fmt.Sprintf("%c concludes a survey of %v", n, st.members)
	default:
		return fmt.Sprintf("%c collects with members %v", n, st.members)
	}
}
