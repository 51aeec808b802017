package vector

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Vectors made from each other say what maps would, and differ where those do.
func TestVectorAgainstMap(t *testing.T) {
	t.Parallel()
	id := func(i int) clock.Replica {
		return clock.Replica{Node: string(rune('a' + i/100)), Epoch: uint64(i % 100)}
	}
	sorted := func(m map[int]message.DigestEntry) []message.DigestEntry {
		all := []message.DigestEntry{}
		for _, i := range slices.Sorted(maps.Keys(m)) {
			all = append(all, m[i])
		}
		return all
	}
	rapid.Check(t, func(t *rapid.T) {
		most := rapid.SampledFrom([]int{5, 150, 1200}).Draw(t, "replicas")
		now := map[int]message.DigestEntry{}
		v := Of(nil)
		older, before := v, maps.Clone(now)
		for range rapid.IntRange(1, 6).Draw(t, "changes") {
			if rapid.Bool().Draw(t, "remember") {
				older, before = v, maps.Clone(now)
			}
			diff := map[int]message.DigestEntry{}
			for range rapid.SampledFrom([]int{1, 3, most}).Draw(t, "entries") {
				i := rapid.IntRange(0, most-1).Draw(t, "replica")
				d := message.DigestEntry{Replica: id(i), Version: clock.Version(rapid.IntRange(0, 3).Draw(t, "version"))}
				d.Held = rapid.Bool().Draw(t, "held")
				if diff[i], now[i] = d, d; d.Version == 0 && !d.Held {
					delete(now, i)
				}
			}
			v = v.With(sorted(diff))
		}
		if got, want := v.Entries(), sorted(now); !slices.Equal(got, want) || v.size != len(want) {
			t.Fatalf("%d entries: %v\nwant %v", v.size, got, want)
		}
		if got, want := older.Entries(), sorted(before); !slices.Equal(got, want) {
			t.Fatalf("an older vector has changed: %v\nwant %v", got, want)
		}
		first := id(rapid.IntRange(0, most).Draw(t, "first"))
		rest := slices.DeleteFunc(sorted(now), func(d message.DigestEntry) bool { return d.Replica.Compare(first) < 0 })
		if got := slices.Collect(v.From(first)); !slices.Equal(got, rest) {
			t.Fatalf("from %v on: %v\nwant %v", first, got, rest)
		}
		want := map[clock.Replica][2]message.DigestEntry{}
		for i := range most {
			d, e := before[i], now[i]
			if d.Replica, e.Replica = id(i), id(i); d != e {
				want[id(i)] = [2]message.DigestEntry{d, e}
			}
			if v.Version(id(i)) != e.Version {
				t.Fatalf("version %d of %v, want %d", v.Version(id(i)), id(i), e.Version)
			}
		}
		got := map[clock.Replica][2]message.DigestEntry{}
		for d, e := range Differences(older, v) {
			got[d.Replica] = [2]message.DigestEntry{d, e}
		}
		if !maps.Equal(got, want) {
			t.Fatalf("differences %v, want %v", got, want)
		}
	})
}
