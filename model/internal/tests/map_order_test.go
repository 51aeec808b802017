package tests

import (
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"maps"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A watch reads a large initial state page by page, while keys before and after its position are
// written. Each batch must still end in a state that the map had, and Old must be the value last
// reported.
func TestWatchLargeState(t *testing.T) {
	t.Parallel()
	const prefix, keys = "k1", 3000
	hash := func(key, value string) uint64 { return xxh3.HashString(key + "=" + value) }
	for seed := range int64(4) {
		rng := rand.New(rand.NewSource(seed))
		var m model.Map[string]
		h := testhost.Attach(&m)
		var now uint64                     // combined hash of the entries with the prefix
		states := map[uint64]bool{0: true} // every value that now has had
		write := func(n int) {
			for range n {
				key, value := fmt.Sprint("k", rng.Intn(keys)), fmt.Sprint(rng.Int63())
				old, was := m.Get(key)
				is := rng.Intn(3) > 0
				if is {
					_ = m.Set(t.Context(), key, value)
				} else {
					_ = m.Delete(t.Context(), key)
				}
				if !strings.HasPrefix(key, prefix) {
					continue
				}
				if was {
					now ^= hash(key, old)
				}
				if is {
					now ^= hash(key, value)
				}
				states[now] = true
			}
		}
		write(2 * keys)
		shown := map[string]string{}
		var sum uint64 // combined hash of the reported entries
		changes, batches := 0, 0
		for c := range m.Watch(t.Context(), model.WatchConfig{State: true, Prefix: prefix}) {
			old, was := shown[c.Key]
			if was != c.Existed || old != c.Old {
				t.Fatalf("seed %d: got %+v, want Old %q and Existed %v", seed, c, old, was)
			}
			if was {
				sum ^= hash(c.Key, old)
			}
			if delete(shown, c.Key); !c.Deleted {
				shown[c.Key] = c.Value
				sum ^= hash(c.Key, c.Value)
			}
			if !c.More {
				if batches++; !states[sum] {
					t.Fatalf("seed %d: after %d changes, the watch reports a state that the map never had", seed, changes)
				}
			}
			if changes++; changes < keys {
				write(rng.Intn(4))
			}
			if n := h.Watches[0].Len(); n > 2*keys {
				t.Fatalf("seed %d: the watch keeps %d entries of %d keys", seed, n, keys)
			}
		}
		if want := maps.Collect(m.Prefix(prefix)); !maps.Equal(shown, want) || batches < 3 {
			t.Errorf("seed %d: the watch ends with %d keys, want %d; got %d batches, want at least 3", seed, len(shown), len(want), batches)
		}
	}
}

func TestFrom(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	for range m.From("", "") {
		t.Error("a detached map has keys")
	}
	testhost.Attach(&m)
	want := map[string]string{"": "empty"}
	for i := range 3000 {
		want[fmt.Sprint(i)] = fmt.Sprint("v", i)
	}
	for key, value := range want {
		_ = m.Set(t.Context(), key, value)
	}
	for i := range 1000 { // leave tombstones between the live keys
		key := fmt.Sprint(1000 + i)
		_ = m.Delete(t.Context(), key)
		delete(want, key)
	}
	for _, tt := range []struct{ prefix, from string }{{"", ""}, {"", "2"}, {"1", ""}, {"1", "12"}, {"1", "2"}, {"2", "1"}, {"x", ""}, {"", "x"}} {
		var keys, got []string
		for key := range want {
			if strings.HasPrefix(key, tt.prefix) && key >= tt.from {
				keys = append(keys, key)
			}
		}
		for key, value := range m.From(tt.prefix, tt.from) {
			if got = append(got, key); value != want[key] {
				t.Errorf("From yields the wrong value for %s: %s", key, value)
			}
		}
		if slices.Sort(keys); !slices.Equal(got, keys) {
			t.Errorf("From(%q, %q): %d keys, want %d", tt.prefix, tt.from, len(got), len(keys))
		}
	}
	for key := range m.From("", "5") {
		if _ = m.Delete(t.Context(), key); key != "5" {
			break
		}
	}
}

// BenchmarkFrom reads 100 keys from the middle of a map.
func BenchmarkFrom(b *testing.B) {
	for _, n := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint("keys=", n), func(b *testing.B) {
			var m model.Map[string]
			testhost.Attach(&m)
			for i := range n {
				_ = m.Set(b.Context(), fmt.Sprintf("k%08d", i), "v")
			}
			for b.Loop() {
				i := 0
				for range m.From("", fmt.Sprintf("k%08d", n/2)) {
					if i++; i == 100 {
						break
					}
				}
			}
		})
	}
}

// Map must stay comparable, because programs may use it within a map key.
var _ map[model.Map[int]]bool
