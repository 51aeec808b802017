package sketch

import (
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
)

func replica(i int) clock.Replica {
	return clock.Replica{Node: fmt.Sprint("node-", i), Epoch: uint64(i)}
}

// vectorOf returns a vector in which replica i has versions[i].
func vectorOf(versions ...clock.Version) *Vector {
	v := New(updates.NewHasher("test"), Bits{})
	for i, n := range versions {
		v.Set(clock.Entry{Replica: replica(i), Version: n})
	}
	return v
}

// A sketch either decodes to the exact difference between two vectors, or fails to decode. With two
// or more differences, a sketch of any length can fail by chance. TestLengthFollowsDifferences checks
// how often that happens.
func TestDecodeMatchesComparison(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		version := rapid.OneOf(rapid.Just(uint64(0)), rapid.Uint64Range(1, 9), rapid.Uint64Range(1, 1<<30))
		here := rapid.SliceOfN(version, 60, 60).Draw(t, "here")
		there := slices.Clone(here)
		for range rapid.IntRange(0, 12).Draw(t, "differences") {
			there[rapid.IntRange(0, len(there)-1).Draw(t, "which")] = version.Draw(t, "version")
		}
		own, other := vectorOf(), vectorOf()
		want, unknown := []clock.Entry{}, []uint64{}
		for i := range here {
			own.Set(clock.Entry{Replica: replica(i), Version: clock.Version(here[i] / 2)}) // exercise overwriting
			own.Set(clock.Entry{Replica: replica(i), Version: clock.Version(here[i])})
			e := clock.Entry{Replica: replica(i), Version: clock.Version(there[i])}
			other.Set(e)
			switch {
			case here[i] == there[i]:
			case here[i] == 0:
				unknown = append(unknown, own.id(e.Replica))
			default:
				want = append(want, e)
			}
		}
		slices.SortFunc(want, func(a, b clock.Entry) int { return a.Replica.Compare(b.Replica) })
		slices.Sort(unknown)
		n := rapid.IntRange(1, 60).Draw(t, "cells")
		d, ok := own.Decode(other.Sketch(n), other.Sum(), nil)
		if !ok {
			if len(want)+len(unknown) <= 1 {
				t.Fatalf("Decode failed for %d differences in %d cells", len(want)+len(unknown), n)
			}
			return
		}
		if !slices.Equal(d.Entries, want) || !slices.Equal(d.Unknown, unknown) {
			t.Fatalf("Decode = %v, %x, want %v, %x", d.Entries, d.Unknown, want, unknown)
		}
		if same := slices.Equal(here, there); same != (own.Sum() == other.Sum()) || same != (d.Len() == 0) {
			t.Fatalf("vectors are equal: %v, but sums are equal: %v, with %d differences", same, own.Sum() == other.Sum(), d.Len())
		}
	})
}

// The length from Cells is usually enough to decode a sketch.
func TestLengthFollowsDifferences(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewSource(1))
	for _, differ := range []int{1, 2, 3, 5, 10, 100, 1000} {
		own, other := vectorOf(), vectorOf()
		for i := range 3 * differ {
			own.Set(clock.Entry{Replica: replica(i), Version: 5})
			other.Set(clock.Entry{Replica: replica(i), Version: 5})
		}
		decoded, tries, n := 0, 40, Cells(float64(differ))
		for range tries {
			for _, i := range rng.Perm(3 * differ)[:differ] {
				other.Set(clock.Entry{Replica: replica(i), Version: clock.Version(6 + rng.Intn(100))})
			}
			if d, ok := own.Decode(other.Sketch(n), other.Sum(), nil); ok && d.Len() == differ {
				decoded++
			}
			for i := range 3 * differ {
				other.Set(clock.Entry{Replica: replica(i), Version: 5})
			}
		}
		if decoded < tries*8/10 {
			t.Errorf("%d differences: %d of %d sketches of %d cells were decoded, want at least 80%%", differ, decoded, tries, n)
		}
	}
}

// Cell indexes and hashes are part of the wire format, so they must not depend on the processor or
// the release.
func TestSketchesAreTheSameEverywhere(t *testing.T) {
	t.Parallel()
	v := vectorOf(1, 1<<40, 3)
	var at []int
	forEachIndex(77, MaxCells, func(i int) { at = append(at, i) })
	sum := v.Sum().Bytes()
	got := fmt.Sprintf("%v %x %s", at, sum, hex.EncodeToString(v.Sketch(3)))
	const want = "[0 1 4 12 14 37 51 55 132 248 344 366 394 400 576 602 1378 1683 1926] 69f6eff9e8706bafec0e1e62198d4e76 " +
		"1f0f74e1a133eb620000000428e5eede1b5b19a7e442672200000003d71e9444077bd5574a3301be0000000428e5eede"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// Two replicas with the same ID make a vector ambiguous.
func TestAmbiguousVector(t *testing.T) {
	t.Parallel()
	v := New(updates.NewHasher("test"), Bits{ID: 2})
	for i := range 5 {
		v.Set(clock.Entry{Replica: replica(i), Version: 1})
	}
	if _, ok := v.Decode(v.Sketch(2), v.Sum(), nil); ok || !v.IsAmbiguous() {
		t.Errorf("5 replicas with 2-bit IDs: IsAmbiguous = %v, Decode = %v, want true, false", v.IsAmbiguous(), ok)
	}
}

// Decode terminates on any input, and a result that it accepts matches the given sum.
func FuzzRead(f *testing.F) {
	own, other := vectorOf(3, 4, 5, 0, 7), vectorOf(3, 9, 5, 1)
	f.Add(own.Sketch(2), true)
	f.Add(other.Sketch(8), true)
	f.Add(other.Sketch(1), false)
	f.Add([]byte("no cell"), false)
	f.Fuzz(func(t *testing.T, b []byte, honest bool) {
		sum := other.Sum()
		if !honest {
			sum.Lo++
		}
		d, ok := own.Decode(b, sum, nil)
		if !ok || len(d.Unknown) > 0 {
			return
		}
		all := maps.Clone(own.known)
		got := own.Sum()
		for _, e := range d.Entries {
			got = got.Minus(own.Hash(all[own.id(e.Replica)])).Plus(own.Hash(e))
		}
		if got != sum {
			t.Errorf("decoded %v from %x: the sum is %x, want %x", d.Entries, b, got, sum)
		}
	})
}
