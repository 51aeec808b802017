//go:build long

// See export_test.go for why these quick tests have the tag long.

package model

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

// collidingHash gives every three consecutive numbers the same hash.
func collidingHash(key string) uint32 {
	n, _ := strconv.Atoi(key)
	return uint32(n/3+1) * 0x9e3779b1
}

// A keyedQueue agrees with a slice while it grows, is handed over, and is reused.
func TestKeyedQueue(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	var q, taken keyedQueue[string]
	for round := range 60 {
		var want []string
		keys := []int{1, 5, 40, 3 * chunkLen}[r.IntN(4)]
		if round == 30 {
			keys = 2 * maxIdleEntries
		}
		for range 2 * keys {
			key := strconv.Itoa(r.IntN(keys))
			pos, found := q.find(collidingHash(key), func(s *string) bool { return *s == key })
			i := slices.Index(want, key)
			if (found != nil) != (i >= 0) {
				t.Fatalf("round %d: found %q = %v, want %v", round, key, found != nil, i >= 0)
			}
			if found != nil {
				q.remove(pos)
				want = slices.Delete(want, i, i+1)
			}
			if r.IntN(4) > 0 {
				q.push(collidingHash(key), key)
				want = append(want, key)
			}
		}
		q.moveTo(&taken)
		var listed []string
		for _, key := range taken.all {
			listed = append(listed, *key)
		}
		if !slices.Equal(listed, want) || taken.len != len(want) {
			t.Fatalf("round %d: the queue has %q and length %d, want %q", round, listed, taken.len, want)
		}
		if round%7 == 0 {
			continue // moveTo must drop the values
		}
		if got := slices.Collect(taken.drain); !slices.Equal(got, want) {
			t.Fatalf("round %d: drained %q, want %q", round, got, want)
		}
		if taken.size > maxIdleEntries {
			t.Fatalf("round %d: a drained queue keeps %d entries, want at most %d", round, taken.size, maxIdleEntries)
		}
		for pos := range taken.size {
			if key := taken.at(pos).value; key != "" {
				t.Fatalf("round %d: a drained queue still refers to %q", round, key)
			}
		}
	}
}

// A Map's watcher allocates nothing if its loop keeps up.
func TestMapWatcherReusesEntries(t *testing.T) {
	w := &mapWatcher{hash: collidingHash, expiry: new(expiry)}
	updates := make([]Update, 500)
	for i := range updates {
		updates[i].Key = []byte(strconv.Itoa(i))
	}
	batch := func() {
		for i := range updates {
			w.Note(Change{New: &updates[i]})
		}
		w.Take()
		w.drain(func(keyChange) bool { return true })
	}
	batch()
	if n := testing.AllocsPerRun(10, batch); n != 0 || w.Len() != len(updates) {
		t.Errorf("%v allocations for %d changes, want 0 for %d", n, w.Len(), len(updates))
	}
}

// A stateTable agrees with a map, and releases its memory when it shrinks.
func TestStateTable(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	var table stateTable[int]
	want := map[string]int{}
	step := func(key string, state int) { // a state of 0 removes the key
		got, ok := table.lookup(collidingHash(key), key)
		old := want[key]
		if got != old || ok != (old != 0) {
			t.Fatalf("lookup(%q) = %d, %v; want %d", key, got, ok, old)
		}
		if want[key] = state; state == 0 {
			got, ok = table.remove(collidingHash, key)
		} else {
			got, ok = table.swap(collidingHash(key), key, state)
		}
		if got != old || ok != (old != 0) {
			t.Fatalf("setting %q to %d returned %d, %v; want %d", key, state, got, ok, old)
		}
	}
	for _, keys := range []int{1, 7, 3000, 30, 3000} {
		for i := range 20_000 {
			step(strconv.Itoa(r.IntN(keys)), i*r.IntN(3))
		}
		for _, i := range r.Perm(keys) {
			step(strconv.Itoa(i), 0)
		}
		if len(table.slots) > minStateSlots || len(table.chunks) > 2 {
			t.Errorf("an emptied table has %d slots and %d chunks, want at most %d and 2", len(table.slots), len(table.chunks), minStateSlots)
		}
	}
}
