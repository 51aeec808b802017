package model

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"
)

// After any mix of adds, removes, and partial sorts, the sorted prefix is in key order and its
// blocks are reasonably full.
func TestSortedAgainstObvious(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewSource(1))
	for _, most := range []int{10, 5000} {
		var x index
		var keys []string
		for step := range 30_000 {
			switch n := rng.Intn(100); {
			case n < 2:
				x.order().grow(&x.updates, rng.Intn(2*most))
			case len(keys) > 0 && (len(keys) >= most || n < 40 || step > 20_000 && n < 80):
				i := rng.Intn(len(keys))
				x.remove(keys[i])
				keys[i] = keys[len(keys)-1]
				keys = keys[:len(keys)-1]
			default:
				key := fmt.Sprint("k", rng.Int63())
				x.add(&Update{Key: []byte(key)})
				keys = append(keys, key)
			}
			if step%500 == 0 {
				checkSorted(t, &x)
			}
		}
		for !x.order().grow(&x.updates, 100) {
		}
		checkSorted(t, &x)
		slices.Sort(keys)
		for range 100 {
			from := fmt.Sprint("k", rng.Int63())
			var got []string
			for u := range x.order().from(&x.updates, from) {
				got = append(got, string(u.Key))
			}
			i, _ := slices.BinarySearch(keys, from)
			if !slices.Equal(got, keys[i:]) {
				t.Fatalf("from %s: %d keys, want %d", from, len(got), len(keys)-i)
			}
		}
		for _, key := range keys {
			x.remove(key)
		}
		if x.order().count != 0 || len(x.order().blocks) != 0 {
			t.Errorf("%d places in %d blocks are left of nothing", x.order().count, len(x.order().blocks))
		}
	}
}

func checkSorted(t *testing.T, x *index) {
	t.Helper()
	var places []uint32
	for _, b := range x.order().blocks {
		places = append(places, b...)
	}
	if !slices.IsSortedFunc(places, func(a, b uint32) int {
		return slices.Compare(x.updates.at(a).Key, x.updates.at(b).Key)
	}) {
		t.Fatal("not in order")
	}
	if n, most := len(x.order().blocks), 2+len(places)/(blockLen/16); n > most {
		t.Errorf("%d blocks for %d places, want at most %d", n, len(places), most)
	}
	slices.Sort(places)
	for i, place := range places {
		if int(place) != i {
			t.Fatalf("place %d of %d is %d", i, len(places), place)
		}
	}
	if len(places) != x.order().count {
		t.Errorf("%d places, but it counts %d", len(places), x.order().count)
	}
}

func TestSortedOf(t *testing.T) {
	t.Parallel()
	var x index
	for i := range 5000 {
		x.add(&Update{Key: fmt.Append(nil, i*7919%5000)})
	}
	all := sortedOf(slices.Collect(x.all()))
	x.sorted = &all
	checkSorted(t, &x)
	for i := range 5000 {
		x.add(&Update{Key: fmt.Append(nil, "k", i)})
		x.remove(fmt.Sprint(i))
	}
	checkSorted(t, &x)
}

// BenchmarkSort sorts the keys of an index incrementally.
func BenchmarkSorted(b *testing.B) {
	for _, n := range []int{20_000, 200_000} {
		b.Run(fmt.Sprint("keys=", n), func(b *testing.B) {
			var x index
			for _, i := range rand.Perm(n) {
				x.add(&Update{Key: fmt.Appendf(nil, "some-key-%08d", i)})
			}
			for b.Loop() {
				x.sorted = new(sorted)
				for !x.order().grow(&x.updates, sortKeys) {
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(n), "ns/key")
		})
	}
}
