package index

import (
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
)

// checkShape checks the sizes of the nodes below n, and returns the depth of its leaves.
func checkShape(t *testing.T, n *node[int], least int) int {
	t.Helper()
	if len(n.entries) < least || len(n.entries) > maxEntries {
		t.Fatalf("a node has %d entries, want %d to %d", len(n.entries), least, maxEntries)
	}
	if slices.ContainsFunc(n.entries[len(n.entries):cap(n.entries)], func(e treeEntry[int]) bool { return e.key != "" }) {
		t.Fatal("a node keeps a key in its spare capacity")
	}
	for i, e := range n.entries {
		if rest, ok := strings.CutPrefix(e.key, n.entries[0].key[:n.shared]); !ok || n.heads[i] != head(rest) {
			t.Fatalf("key %q has head %#x after %d shared bytes", e.key, n.heads[i], n.shared)
		}
	}
	if n.children == nil {
		return 1
	}
	if len(n.children) != len(n.entries)+1 {
		t.Fatalf("a node has %d entries and %d children", len(n.entries), len(n.children))
	}
	depth := checkShape(t, n.children[0], minEntries)
	for _, child := range n.children[1:] {
		if d := checkShape(t, child, minEntries); d != depth {
			t.Fatalf("leaves at depths %d and %d", depth, d)
		}
	}
	return depth + 1
}

func checkSnapshot(t *testing.T, s View[int], want map[string]int, probe string) {
	t.Helper()
	if s.Len() != len(want) {
		t.Fatalf("Len = %d, want %d", s.Len(), len(want))
	}
	if s.root != nil {
		checkShape(t, s.root, 1)
	}
	sorted := slices.Sorted(maps.Keys(want))
	check := func(call string, entries iter.Seq2[string, int], keep func(string) bool) {
		var got []string
		for key, v := range entries {
			if got = append(got, key); v != want[key] || v != s.Get(key) {
				t.Fatalf("%s yields %q: %d, and Get returns %d; want %d", call, key, v, s.Get(key), want[key])
			}
		}
		if keys := slices.DeleteFunc(slices.Clone(sorted), func(key string) bool { return !keep(key) }); !slices.Equal(got, keys) {
			t.Fatalf("%s yields %q, want %q", call, got, keys)
		}
	}
	check("Prefix()", s.Prefix(""), func(string) bool { return true })
	check("From("+probe+")", s.From(probe), func(key string) bool { return key >= probe })
	short := probe[:len(probe)/2]
	check("Prefix("+short+")", s.Prefix(short), func(key string) bool { return strings.HasPrefix(key, short) })
}

// A tree behaves like a Go map as it grows and shrinks, and its snapshots never change.
func TestTreeAgainstMap(t *testing.T) {
	t.Parallel()
	for seed, keys := range []int{3, 40, 700, 4000} {
		t.Run(fmt.Sprint(keys), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(uint64(seed), 1))
			randomKey := func() string {
				i := rng.IntN(keys)
				return []string{"", "k", "a long shared prefix/", "k\x00"}[i%4] + strings.TrimPrefix(fmt.Sprint(i/4), "0") + strings.Repeat("\x00", i%3)
			}
			var tree Tree[int]
			want := map[string]int{}
			var snapshots []View[int]
			var wanted []map[string]int
			for _, setPercent := range []int{90, 50, 10, 90, 0, 0, 0} {
				for step := range 3 * keys {
					key := randomKey()
					switch _, existed := want[key]; {
					case step%5 == 0:
						p := tree.Edit(key)
						if (p != nil) != existed {
							t.Fatalf("Edit(%q) = %v, but existence is %v", key, p, existed)
						}
						if existed {
							*p, want[key] = step, step
						}
					case rng.IntN(100) < setPercent:
						tree.Set(key, step)
						want[key] = step
					default:
						tree.Delete(key)
						delete(want, key)
					}
					v, ok := tree.Lookup(key)
					if w, exists := want[key]; v != w || ok != exists || tree.Len() != len(want) {
						t.Fatalf("Lookup(%q) = %d, %v among %d; want %d, %v among %d", key, v, ok, tree.Len(), w, exists, len(want))
					}
					if rng.IntN(keys) == 0 {
						snapshots, wanted = append(snapshots, tree.Snapshot()), append(wanted, maps.Clone(want))
					}
				}
				checkSnapshot(t, tree.current, want, randomKey())
			}
			for key := range want {
				tree.Delete(key)
			}
			if tree.current.root != nil {
				t.Error("an empty tree keeps a node")
			}
			for i, s := range snapshots {
				checkSnapshot(t, s, wanted[i], randomKey())
			}
		})
	}
}

// Readers take snapshots under a read lock, and use them while the tree changes.
func TestTreeConcurrentSnapshots(t *testing.T) {
	t.Parallel()
	const size = 200
	var mu sync.RWMutex
	var tree Tree[int]
	for i := range size {
		tree.Set(fmt.Sprint(i), 1)
	}
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for range 100 {
				mu.RLock()
				s := tree.Snapshot()
				mu.RUnlock()
				sum := 0
				for _, v := range s.From("") {
					sum += v
				}
				if sum != size {
					t.Errorf("a snapshot sums to %d, want %d", sum, size)
				}
			}
		})
	}
	for i := range 2000 {
		mu.Lock()
		tree.Delete(fmt.Sprint(i))
		tree.Set(fmt.Sprint(i+size), 1)
		mu.Unlock()
	}
	readers.Wait()
}

// A change copies one path after a snapshot, and nothing otherwise. Deletes release the memory.
func TestTreeCosts(t *testing.T) {
	const n = 20_000
	key := make([]string, n)
	for i := range key {
		key[i] = fmt.Sprint("key", i)
	}
	var tree Tree[int]
	before := liveHeap()
	for i := range n {
		tree.Set(key[i], i)
	}
	full := liveHeap() - before
	if got := testing.AllocsPerRun(10, func() { tree.Set(key[7], 1) }); got != 0 {
		t.Errorf("Set makes %v allocations, want 0", got)
	}
	limit := float64(4 * checkShape(t, tree.current.root, 1))
	if got := testing.AllocsPerRun(10, func() { tree.Snapshot(); tree.Set(key[7], 1) }); got > limit {
		t.Errorf("Snapshot and Set make %v allocations, want at most %v", got, limit)
	}
	for i := range n {
		if i%50 != 0 {
			tree.Delete(key[i])
		}
	}
	if left := liveHeap() - before; left > full/10 {
		t.Errorf("%d bytes of %d are left after deleting 98%% of the entries", left, full)
	}
	runtime.KeepAlive(&tree)
	runtime.KeepAlive(key)
}
