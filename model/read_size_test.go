//go:build long || race

package model_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// fillShuffled writes the given number of keys in random order, and returns them in that order.
func fillShuffled(tb testing.TB, typ keyedType, size int) []string {
	keys := numberedElems(size)
	rand.Shuffle(size, func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	for _, key := range keys {
		if _, err := typ.put(key, "", 0); err != nil {
			tb.Fatal(err)
		}
	}
	return keys
}

// Readers that compete to sort a small table all see its keys in order, and none starts a watch.
func TestSmallTableConcurrentReaders(t *testing.T) {
	t.Parallel()
	for name, open := range keyedTypes {
		typ := open()
		h := testhost.Attach(typ.handle)
		h.OnWatch = func() { t.Errorf("%s: a read started a watch", name) }
		want := fillShuffled(t, typ, 240)

		for i := range 30 {
			key := fmt.Sprintf("e%04d+", rand.IntN(8)*30+i)
			_, err := typ.put(key, "", 0)
			must(t, err)
			want = append(want, key)
			slices.Sort(want)

			var readers sync.WaitGroup
			for range 4 {
				readers.Go(func() {
					var got []string
					for key := range typ.all {
						got = append(got, key)
					}
					if !slices.Equal(got, want) {
						t.Errorf("%s: got %q, want %q", name, got, want)
					}
				})
			}
			readers.Wait()
		}
	}
}

// BenchmarkReadBySize reads tables on both sides of each size at which the method changes. No size
// should take over 1.5 times as long as a larger one.
func BenchmarkReadBySize(b *testing.B) {
	for name, open := range readCostTypes() {
		for _, size := range []int{1, 16, 128, 129, 256, 257, 1024, 1025, 5000} {
			typ := open()
			testhost.Attach(typ.handle)
			fillShuffled(b, typ, size)

			b.Run(fmt.Sprint(name, "/read/", size), func(b *testing.B) {
				for b.Loop() {
					typ.all(func(_, _ string) bool { return true })
				}
			})
			b.Run(fmt.Sprint(name, "/watch/", size), func(b *testing.B) {
				for b.Loop() {
					_ = slices.Collect(typ.watch(model.WatchConfig{State: true, Prefix: "e0000"}))
				}
			})
		}
	}
}
