package schedule_test

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"math/bits"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/schedule"
)

// hash is FNV, with extra mixing for the high bits.
func hash(a, b string) uint64 {
	h := fnv.New64a()
	io.WriteString(h, a+"/"+b)
	n := h.Sum64()
	n = (n ^ n>>30) * 0xbf58476d1ce4e5b9
	return n ^ n>>31
}

func namesOf(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("n%03d", i)
	}
	return names
}

func without(names []string, self string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == self })
}

// In each round, each node contacts one node and is contacted by one. An update reaches all nodes
// in one cycle of log3(N) rounds.
func TestPartnersSpread(t *testing.T) {
	t.Parallel()
	for n, rounds := range map[int]uint64{2: 1, 3: 1, 4: 2, 9: 2, 10: 3, 27: 3, 40: 4, 81: 4} {
		names := namesOf(n)
		knows := map[string]map[string]bool{} // by node, the writers whose updates it has
		for _, name := range names {
			knows[name] = map[string]bool{name: true}
		}
		for round := range rounds {
			next, contacted := map[string]map[string]bool{}, map[string]bool{}
			for _, name := range names {
				next[name] = map[string]bool{}
			}
			for i, name := range names {
				p := names[schedule.Partner(7*rounds+round, 0, i, n, hash)]
				if p == name || contacted[p] {
					t.Fatalf("%d nodes, round %d: %s is contacted twice, or by itself", n, round, p)
				}
				contacted[p] = true
				for _, of := range []string{name, p} {
					for _, to := range []string{name, p} {
						for news := range knows[of] {
							next[to][news] = true
						}
					}
				}
			}
			knows = next
		}
		for name, k := range knows {
			if len(k) != n {
				t.Errorf("%d nodes: after %d rounds %s has the updates of %d, want all", n, rounds, name, len(k))
			}
		}
	}
}

// Over many cycles, a node contacts all others about equally often.
func TestPartnersChange(t *testing.T) {
	t.Parallel()
	for n := 2; n < 40; n++ {
		met, rounds := make([]int, n), 200*n
		for round := range rounds {
			met[schedule.Partner(uint64(round), 0, n/2, n, hash)]++
		}
		for i, times := range met {
			if mean := rounds / (n - 1); i == n/2 && times > 0 || i != n/2 && (times < mean/2 || times > 2*mean) {
				t.Errorf("%d nodes: the middle one contacts %d in %d of %d rounds, want an even share for each other node", n, i, times, rounds)
			}
		}
	}
}

// naiveNeighbors computes a node's neighbors by sorting all other nodes.
func naiveNeighbors(self string, others []string) []string {
	by := func(at func(name string) uint64) []string {
		return slices.SortedFunc(slices.Values(others), func(a, b string) int { return cmp.Compare(at(a), at(b)) })
	}
	next := by(func(name string) uint64 { return hash(name, "") - hash(self, "") })[0]
	want := by(func(name string) uint64 { return hash(self, name) })
	want = append(want[:min(len(want), (bits.Len(uint(len(others)))+2)/2)], next)
	slices.Sort(want)
	return slices.Compact(want)
}

// Wanted agrees with naiveNeighbors under random membership changes.
func TestNeighborsMatchNaive(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		names := namesOf(rapid.IntRange(2, 120).Draw(t, "nodes"))
		self, n, members := names[0], schedule.NewNeighbors(names[0], hash), []string{}
		for range rapid.IntRange(1, 400).Draw(t, "steps") {
			name := rapid.SampledFrom(names[1:]).Draw(t, "name")
			if i := slices.Index(members, name); i < 0 {
				members = append(members, name)
				n.Add(name)
			} else {
				members = slices.Delete(members, i, i+1)
				n.Remove(name)
			}
			if len(members) == 0 || rapid.IntRange(0, 9).Draw(t, "look") > 0 {
				continue
			}
			if got, want := n.Wanted(), naiveNeighbors(self, members); !slices.Equal(got, want) {
				t.Fatalf("%d others: Wanted() = %v, want %v", len(members), got, want)
			}
		}
	})
}

// No node has many more links than the average, counting incoming ones.
func TestMaxLinks(t *testing.T) {
	t.Parallel()
	for _, n := range []int{20, 200, 1000} {
		names, links := namesOf(n), map[[2]string]bool{}
		for _, name := range names {
			neighbors := schedule.NewNeighbors(name, hash)
			for _, other := range names {
				if other != name {
					neighbors.Add(other)
				}
			}
			for _, other := range neighbors.Wanted() {
				links[[2]string{min(name, other), max(name, other)}] = true
			}
		}
		count := map[string]int{}
		for ends := range links {
			count[ends[0]]++
			count[ends[1]]++
		}
		for name, has := range count {
			if limit := 2*math.Log2(float64(n)) + 10; float64(has) >= limit {
				t.Errorf("%d nodes: %s has %d links, want less than %.0f", n, name, has, limit)
			}
		}
	}
}

// A few links per node connect all nodes, and few links change when a node leaves.
func TestNeighborsConnectCluster(t *testing.T) {
	t.Parallel()
	names := namesOf(200)
	links := func(names []string) map[string]map[string]bool {
		all := map[string]map[string]bool{}
		for _, name := range names {
			all[name] = map[string]bool{}
		}
		for _, name := range names {
			n, others := schedule.NewNeighbors(name, hash), without(names, name)
			for _, other := range others {
				n.Add(other)
			}
			for _, other := range n.Wanted() {
				all[name][other], all[other][name] = true, true
			}
		}
		return all
	}
	before, after := links(names), links(names[1:])
	total, changed := 0, 0
	reached, todo := map[string]bool{names[1]: true}, names[1:2]
	for ; len(todo) > 0; todo = todo[1:] {
		for other := range after[todo[0]] {
			if !reached[other] {
				reached[other] = true
				todo = append(todo, other)
			}
		}
	}
	if len(reached) != len(names)-1 {
		t.Errorf("%d of %d nodes are connected, want all", len(reached), len(names)-1)
	}
	for _, name := range names[1:] {
		total += len(before[name])
		for other := range after[name] {
			if !before[name][other] {
				changed++
			}
		}
	}
	if each, want := float64(total)/float64(len(names)-1), float64(bits.Len(uint(len(names)))+3); each < want-3 || each > want+3 {
		t.Errorf("%.1f links each, want about %.0f", each, want)
	}
	if changed > 3*len(before[names[0]]) {
		t.Errorf("%d of %d links changed when a node with %d left, want at most 3 times its links", changed, total, len(before[names[0]]))
	}
}
