package updates

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"pgregory.net/rapid"
)

// A log behaves like a sorted slice under random insertions and removals, and its snapshots do not change.
func TestLogAgainstSlice(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var l Log
		h := NewHasher("test")
		var versions []clock.Version
		top := clock.Version(0)
		type snapshot struct {
			Snapshot
			versions []clock.Version
		}
		var snapshots []snapshot
		at := func(v clock.Version) Entry {
			return Entry{Update: &model.Update{Version: v, Space: fmt.Sprint(v * v / 1000 % 3)}, Content: uint64(v)}
		}
		for range rapid.IntRange(0, 30).Draw(t, "steps") {
			switch rapid.IntRange(0, 2).Draw(t, "what") {
			case 0: // a run at the end, with gaps
				gap := clock.Version(rapid.IntRange(1, 3).Draw(t, "gap"))
				for range rapid.IntRange(1, 300).Draw(t, "run") {
					top += gap
					l.Insert(h.HashEntry(at(top)), h)
					versions = append(versions, top)
				}
			case 1: // removals
				for range rapid.IntRange(1, 200).Draw(t, "removals") {
					v := clock.Version(rapid.Uint64Range(0, uint64(top)+1).Draw(t, "version"))
					i, want := slices.BinarySearch(versions, v)
					u := at(v).Update
					if en, ok := l.Get(v); ok && v%3 > 0 {
						u = en.Update
					}
					en, ok := l.RemoveUpdate(u, h)
					if ok != want || ok && en.Content != uint64(v) {
						t.Fatalf("remove %d: got %v %t, want %t", v, en, ok, want)
					}
					if want {
						versions = slices.Delete(versions, i, i+1)
					}
				}
			case 2: // insertions in the middle
				for range rapid.IntRange(1, 50).Draw(t, "insertions") {
					v := clock.Version(rapid.Uint64Range(1, uint64(top)+1).Draw(t, "version"))
					top = max(top, v)
					if i, have := slices.BinarySearch(versions, v); !have {
						l.Insert(h.HashEntry(at(v)), h)
						versions = slices.Insert(versions, i, v)
					}
				}
			}
			from := clock.Version(rapid.Uint64Range(0, uint64(top)+1).Draw(t, "from"))
			var got []clock.Version
			for en := range l.After(from) {
				got = append(got, en.Update.Version)
			}
			i, have := slices.BinarySearch(versions, from)
			if have {
				i++
			}
			if !slices.Equal(got, versions[i:]) {
				t.Fatalf("after %d: got %v, want %v", from, got, versions[i:])
			}
			if _, ok := l.Get(from); ok != have || l.Len() != len(versions) {
				t.Fatalf("get %d: %t, want %t; len %d, want %d", from, ok, have, l.Len(), len(versions))
			}
			hole := from + 1
			for slices.Contains(versions[i:], hole) {
				hole++
			}
			if got := l.NextHole(from); got != hole {
				t.Fatalf("NextHole(%d) = %d, want %d", from, got, hole)
			}
			if rapid.Bool().Draw(t, "snapshot") {
				snapshots = append(snapshots, snapshot{l.Snapshot(from), got})
			}
			for _, s := range snapshots {
				var got []clock.Version
				for en := range s.After(from) {
					got = append(got, en.Update.Version)
				}
				if n, _ := slices.BinarySearch(s.versions, from+1); !slices.Equal(got, s.versions[n:]) {
					t.Fatalf("snapshot after %d: got %v, want %v", from, got, s.versions[n:])
				}
			}
			if err := errors.Join(l.Check(clock.Replica{}, top), l.CheckSums(clock.Replica{}, h)); err != nil {
				t.Fatal(err)
			}
			checkSpaces(t, &l, 3)
			var all []chunk
			if l.chunks != nil {
				all = l.chunks.list
			}
			for i, c := range all {
				if len(c.entries) == 0 || len(c.entries) > ChunkLen {
					t.Fatalf("chunk %d has %d entries", i, len(c.entries))
				}
			}
		}
	})
}

// The snapshot of a space leaves out the chunks without its updates.
func TestSnapshotOfSkipsOtherSpaces(t *testing.T) {
	t.Parallel()
	var l Log
	h := NewHasher("test")
	const n, rare = 100 * ChunkLen, 50 * ChunkLen
	for v := clock.Version(1); v <= n; v++ {
		u := &model.Update{Version: v, Space: "common"}
		if v == rare {
			u.Space = "rare"
		}
		l.Insert(h.HashEntry(Entry{Update: u}), h)
	}
	for space, want := range map[string]int{"common": n, "rare": ChunkLen, "empty": 0} {
		got := 0
		for _, part := range l.SnapshotOf(space, n).parts {
			got += len(part.entries)
		}
		if got != want {
			t.Errorf("the snapshot of %q has %d entries, want %d", space, got, want)
		}
	}
	if l.Remove(rare, h); len(l.SnapshotOf("rare", n).parts) > 0 {
		t.Error("the snapshot of a space whose only update was removed is not empty")
	}
}

// Small chunks are merged after removals.
func TestLogMergesSmallChunks(t *testing.T) {
	t.Parallel()
	var l Log
	h := NewHasher("test")
	const n = 100 * ChunkLen
	for v := clock.Version(1); v <= n; v++ {
		l.Insert(h.HashEntry(Entry{Update: &model.Update{Version: v}}), h)
	}
	for v := clock.Version(1); v <= n; v++ {
		if v%100 != 0 {
			l.Remove(v, h)
		}
	}
	if got, most := len(l.chunks.list), 4*l.Len()/ChunkLen+2; got > most {
		t.Errorf("%d updates in %d chunks, want at most %d", l.Len(), got, most)
	}
}

// The list of chunks and the chunks themselves shrink after removals.
func TestLogShrinks(t *testing.T) {
	t.Parallel()
	var l Log
	h := NewHasher("test")
	const n = 100 * ChunkLen
	for v := clock.Version(1); v <= n; v++ {
		l.Insert(h.HashEntry(Entry{Update: &model.Update{Version: v}}), h)
	}
	for v := clock.Version(2); v <= n; v++ {
		l.Remove(v, h)
	}
	if len(l.chunks.list) != 1 || cap(l.chunks.list) > 8 || cap(l.chunks.list[0].entries) > 8 {
		t.Errorf("%d chunks in a list of capacity %d, the first of capacity %d; want 1, and capacities of at most 8",
			len(l.chunks.list), cap(l.chunks.list), cap(l.chunks.list[0].entries))
	}
}

// Check detects versions that are out of order, and a wrong count.
func TestLogCheck(t *testing.T) {
	t.Parallel()
	h := NewHasher("test")
	for want, damage := range map[string]func(*Log){
		"<nil>":                        func(*Log) {},
		"follows version":              func(l *Log) { slices.Reverse(l.chunks.list[0].entries) },
		"retains 3 updates, counted 4": func(l *Log) { l.chunks.count++ },
		"indexed as 1 to 4":            func(l *Log) { l.chunks.list[0].last++ },
	} {
		var l Log
		for v := clock.Version(1); v <= 3; v++ {
			l.Insert(h.HashEntry(Entry{Update: &model.Update{Version: v}}), h)
		}
		damage(&l)
		if err := l.Check(clock.Replica{}, 3); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("Check() = %v, want %q", err, want)
		}
	}
}

// A log with one update allocates no chunks, however often that update is replaced.
func TestLogOfOneUpdateHasNoChunks(t *testing.T) {
	t.Parallel()
	var l Log
	h := NewHasher("test")
	for v := clock.Version(1); v <= 3; v++ {
		l.Remove(v-1, h)
		l.Insert(h.HashEntry(Entry{Update: &model.Update{Version: v}}), h)
		if l.chunks != nil || l.Len() != 1 || l.Latest().Version != v || l.Next(v-1) != l.Latest() || l.Next(v) != nil {
			t.Errorf("after update %d: Len() = %d, Latest() = %v; want only that update, without chunks", v, l.Len(), l.Latest())
		}
	}
}

// BenchmarkLogReplace overwrites keys, in turn or at random. Each write removes one update and
// inserts another.
func BenchmarkLogReplace(b *testing.B) {
	for _, keys := range []int{1000, 50_000} {
		for _, order := range []string{"turn", "random"} {
			b.Run(fmt.Sprint("keys=", keys, "/", order), func(b *testing.B) {
				rng := rand.New(rand.NewPCG(1, 1))
				var l Log
				h := NewHasher("bench")
				newest := make([]*model.Update, keys)
				version := clock.Version(0)
				write := func(key int) {
					if newest[key] != nil {
						l.RemoveUpdate(newest[key], h)
					}
					version++
					newest[key] = &model.Update{Version: version}
					l.Insert(h.HashEntry(Entry{Update: newest[key]}), h)
				}
				for key := range keys {
					write(key)
				}
				for i := 0; b.Loop(); i++ {
					if key := i % keys; order == "turn" {
						write(key)
					} else {
						write(rng.IntN(keys))
					}
				}
			})
		}
	}
}
