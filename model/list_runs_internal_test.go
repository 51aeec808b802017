//go:build long

// See export_test.go for why these quick tests have the tag long.

package model

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

func TestBitset(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		var m bitset
		want := make([]bool, sequence.MaxRunLen)
		for range rng.IntN(4) {
			from := rng.IntN(sequence.MaxRunLen + 1)
			to := from + rng.IntN(sequence.MaxRunLen+1-from)
			m.addRange(from, to)
			for i := from; i < to; i++ {
				want[i] = true
			}
		}
		got := make([]bool, sequence.MaxRunLen)
		last := -1
		for from, to := range parseBitset(m.bytes()).ranges() {
			if from <= last || to <= from {
				t.Fatalf("range [%d, %d) follows one that ends at %d, want nonempty and separate ranges", from, to, last)
			}
			for last = from; last < to; last++ {
				got[last] = true
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}
