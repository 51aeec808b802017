package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// After any mix of adds, removes, and partial sorts, the sorted prefix is in key order and its
// blocks are reasonably full.
func TestOrderMatchesReference(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 1))
	for _, limit := range []int{10, 5000} {
		var x testIndex
		var keys []string
		for step := range 30_000 {
			switch n := rng.IntN(100); {
			case n < 2:
				x.Sort(rng.IntN(2 * limit))
			case len(keys) > 0 && (len(keys) >= limit || n < 40 || step > 20_000 && n < 80):
				i := rng.IntN(len(keys))
				x.Delete(keys[i])
				keys[i] = keys[len(keys)-1]
				keys = keys[:len(keys)-1]
			default:
				key := fmt.Sprint("k", rng.Int64())
				x.Add(&item{Key: []byte(key)})
				keys = append(keys, key)
			}
			if step%500 == 0 {
				checkSorted(t, &x)
			}
		}
		for !x.Sort(100) {
		}
		checkSorted(t, &x)
		slices.Sort(keys)
		for range 100 {
			from := fmt.Sprint("k", rng.Int64())
			var got []string
			for u := range x.From(from) {
				got = append(got, string(u.Key))
			}
			i, _ := slices.BinarySearch(keys, from)
			if !slices.Equal(got, keys[i:]) {
				t.Fatalf("from %s: %d keys, want %d", from, len(got), len(keys)-i)
			}
		}
		for _, key := range keys {
			x.Delete(key)
		}
		if x.sorted().count != 0 || len(x.sorted().blocks) != 0 {
			t.Errorf("empty index has %d positions in %d blocks, want none", x.sorted().count, len(x.sorted().blocks))
		}
	}
}

func checkSorted(t *testing.T, x *testIndex) {
	t.Helper()
	var positions []uint32
	for _, b := range x.sorted().blocks {
		positions = append(positions, b...)
	}
	if !slices.IsSortedFunc(positions, func(a, b uint32) int {
		return slices.Compare(x.items.at(a).Key, x.items.at(b).Key)
	}) {
		t.Fatal("positions are not sorted by key")
	}
	if n, limit := len(x.sorted().blocks), 2+len(positions)/(blockLen/16); n > limit {
		t.Errorf("%d blocks for %d positions, want at most %d", n, len(positions), limit)
	}
	slices.Sort(positions)
	for i, pos := range positions {
		if int(pos) != i {
			t.Fatalf("position %d of %d is %d; want each position once", i, len(positions), pos)
		}
	}
	if len(positions) != x.sorted().count {
		t.Errorf("blocks hold %d positions, want %d", len(positions), x.sorted().count)
	}
}

// A reader finishes sorting even if a writer adds items faster than the reader sorts them. After
// that, the writer sorts nothing.
func TestSortOutrunsWriter(t *testing.T) {
	t.Parallel()
	var x testIndex
	add := func(n int) {
		for range n {
			x.Add(&item{Key: fmt.Append(nil, x.Len())})
		}
	}
	if add(1000); x.order != nil {
		t.Error("an index that was never read in order has an order")
	}
	for steps := 1; !x.Sort(100); steps++ {
		if add(500); steps == 10 {
			t.Fatalf("%d of %d items are sorted after 10 steps, want all", x.SortedLen(), x.Len())
		}
	}
	checkSorted(t, &x)
	if add(10); x.SortedLen() != x.Len()-10 {
		t.Errorf("%d of %d items are sorted, want all but the 10 new ones", x.SortedLen(), x.Len())
	}
}

func TestSorter(t *testing.T) {
	t.Parallel()
	var x testIndex
	for i := range 5000 {
		x.Add(&item{Key: fmt.Append(nil, i*7919%5000)})
	}
	early, stale := x.NewSorter(), x.NewSorter()
	stale.Sort()
	if x.Delete("0"); early.Sort() {
		t.Error("Sort succeeded although an item is missing")
	}
	if stale.Commit(); x.SortedLen() != 0 {
		t.Errorf("SortedLen = %d after a sort that predates a Delete, want 0", x.SortedLen())
	}
	current := x.NewSorter()
	x.Add(&item{Key: []byte("new")})
	current.Sort()
	if current.Commit(); x.SortedLen() != x.Len()-1 {
		t.Errorf("SortedLen = %d after a sort that predates an Add, want %d", x.SortedLen(), x.Len()-1)
	}
	checkSorted(t, &x)
	for i := range 5000 {
		x.Add(&item{Key: fmt.Append(nil, "k", i)})
		x.Delete(fmt.Sprint(i))
	}
	checkSorted(t, &x)
}

// BenchmarkSort sorts the keys of an index incrementally.
func BenchmarkSort(b *testing.B) {
	for _, n := range []int{20_000, 200_000} {
		b.Run(fmt.Sprint("keys=", n), func(b *testing.B) {
			var x testIndex
			for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(n) {
				x.Add(&item{Key: fmt.Appendf(nil, "some-key-%08d", i)})
			}
			for b.Loop() {
				x.order = nil
				for !x.Sort(512) {
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(n), "ns/key")
		})
	}
}
