package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// After any mix of adds, removes, hiding, partial sorts, and overlapping bulk sorts, the sorted prefix is
// in key order and its blocks are reasonably full.
func TestOrderMatchesReference(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 1))
	for _, limit := range []int{10, 5000} {
		var x testIndex
		var keys []string
		hidden := map[string]bool{}
		var sorting []func() // the remaining calls to Sorters
		for step := range 30_000 {
			if len(keys) > 0 && rng.IntN(2) == 0 {
				key := keys[rng.IntN(len(keys))]
				hidden[key] = rng.IntN(2) == 0
				pos, _ := x.Find(key)
				x.SetHidden(pos, hidden[key])
			}
			switch n := rng.IntN(600); {
			case n == 0 && len(sorting) == 0:
				x.order = nil
				fallthrough
			case n == 1:
				s := x.NewSorter()
				sorting = append(sorting, s.Sort, func() { checkCommit(t, s) })
			case n < 20 && len(sorting) > 0:
				sorting[0]()
				sorting = sorting[1:]
			}
			switch n := rng.IntN(100); {
			case n < 2:
				x.Sort(rng.IntN(2*limit) >> rng.IntN(12))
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
				for _, key := range keys {
					if pos, _ := x.Find(key); x.IsHidden(pos) != hidden[key] {
						t.Fatalf("step %d: IsHidden(%s) = %v, want %v", step, key, !hidden[key], hidden[key])
					}
				}
				checkSorted(t, &x)
			}
		}
		for !x.Sort(100) {
		}
		checkSorted(t, &x)
		shown := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return hidden[key] })
		slices.Sort(shown)
		for range 100 {
			from := fmt.Sprint("k", rng.Int64())
			var got []string
			for u := range x.From(from) {
				got = append(got, string(u.Key))
			}
			i, _ := slices.BinarySearch(shown, from)
			if !slices.Equal(got, shown[i:]) {
				t.Fatalf("from %s: %d keys, want %d", from, len(got), len(shown)-i)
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
	var want []uint32
	shown := 0
	for pos := range uint32(x.Len()) {
		if x.IsHidden(pos) {
			continue
		}
		shown++
		if x.order.covers(pos) {
			want = append(want, pos)
		}
	}
	if !slices.Equal(positions, want) {
		t.Fatalf("blocks hold the positions %v, want %v", positions, want)
	}
	if x.SortedLen() != len(want) || x.ShownLen() != shown {
		t.Fatalf("SortedLen = %d and ShownLen = %d, want %d and %d", x.SortedLen(), x.ShownLen(), len(want), shown)
	}
}

// checkCommit commits s, and checks that the sorted items stay sorted.
func checkCommit[K Keyer[item]](t *testing.T, s *Sorter[item, K]) {
	t.Helper()
	lost := slices.Collect(s.index.From(""))
	s.Commit()
	for u := range s.index.From("") {
		if len(lost) > 0 && lost[0] == u {
			lost = lost[1:]
		}
	}
	if len(lost) > 0 {
		t.Fatalf("%s is no longer sorted after Commit", lost[0].Key)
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

// A key that is damaged in memory does not make the order lose other items.
func TestOrderWithDamagedKey(t *testing.T) {
	t.Parallel()
	var x testIndex
	for i := range 100 {
		x.Add(&item{Key: fmt.Appendf(nil, "%03d", i)})
	}
	x.Sort(100)
	x.At(50).Key[0] = '9'
	for pos := range uint32(99) {
		x.SetHidden(98-pos, true)
	}
	checkSorted(t, &x)
}

// Changes during a bulk sort leave only the changed items unsorted.
func TestSorter(t *testing.T) {
	t.Parallel()
	var x testIndex
	for i := range 5000 {
		x.Add(&item{Key: fmt.Append(nil, i*7919%5000)})
	}
	x.SetHidden(1, true)
	first, second := x.NewSorter(), x.NewSorter()
	x.Delete("0") // moves the last item
	x.SetHidden(2, true)
	first.Sort()
	second.Sort()
	x.SetHidden(1, false)
	x.SetHidden(3, true)
	x.Add(&item{Key: []byte("new")})
	first.Commit()
	if left := x.ShownLen() - x.SortedLen(); left != 3 {
		t.Errorf("%d items are unsorted, want the 3 that were moved, shown, or added", left)
	}
	x.SetHidden(4, true)
	checkCommit(t, second)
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
