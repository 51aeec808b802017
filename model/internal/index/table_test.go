package index

import (
	"fmt"
	"maps"
	"runtime"
	"testing"

	"pgregory.net/rapid"
)

// A table behaves like a Go map while ranges of keys are added and removed, and no change migrates
// more than a few entries.
func TestTableAgainstMap(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var table Table[int]
		want := map[string]int{}
		for step := range rapid.IntRange(1, 8).Draw(t, "steps") {
			sets := rapid.Bool().Draw(t, "sets")
			from := rapid.IntRange(0, 600).Draw(t, "from")
			for i := range rapid.IntRange(0, 600).Draw(t, "changes") {
				key, before := fmt.Sprint("key", from+i), len(table.old)
				if sets {
					table.Set(key, step)
					want[key] = step
				} else {
					table.Delete(key)
					delete(want, key)
				}
				if before-len(table.old) > migrateStep+1 {
					t.Fatalf("%d entries moved at once, at most %d", before-len(table.old), migrateStep+1)
				}
				if v, ok := table.Lookup(key); ok != sets || v != want[key] || v != table.Get(key) {
					t.Fatalf("find %q: got %d %t, want %d %t", key, v, ok, want[key], sets)
				}
			}
			if got := maps.Collect(table.All()); !maps.Equal(got, want) || table.Len() != len(want) {
				t.Fatalf("got %d entries %v, want %v", table.Len(), got, want)
			}
		}
	})
}

// Removing most or all entries releases most of the memory.
func TestTableReleasesMemory(t *testing.T) {
	const n = 10_000
	key := make([]string, n)
	for i := range key {
		key[i] = fmt.Sprint("key", i)
	}
	for _, stay := range []int{0, 1, n / 50} {
		var held Table[int]
		before := liveHeap()
		for i := range n {
			held.Set(key[i], i)
		}
		full := liveHeap() - before
		for i := stay; i < n; i++ {
			held.Delete(key[i])
		}
		left := liveHeap() - before
		if held.Len() != stay {
			t.Fatalf("%d entries, want %d", held.Len(), stay)
		}
		if limit := full / 10; full < n*24 || left > limit {
			t.Errorf("got %d bytes with %d entries and %d bytes with %d; want at most %d after the deletes", full, n, left, stay, limit)
		}
		runtime.KeepAlive(&held)
	}
}

// liveHeap returns the size in bytes of the reachable heap.
func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // pools are emptied only by the second collection
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
