package members

import (
	"math"
	"math/rand"
	"reflect"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// randomPart returns a few prunings and revivals, or rarely a bound.
func randomPart(rng *rand.Rand) message.Retirement {
	t := message.Retirement{Node: "n", Gone: rng.Uint64() % 100, Proof: rng.Uint64() / 2}
	if rng.Intn(50) == 0 {
		t.Before = 5 + rng.Uint64()%10
		t.Kept = []uint64{2, 4}
		return t
	}

	epoch := rng.Uint64() % 100
	for range rng.Intn(4) {
		epoch += 1 + rng.Uint64()%5
		p := message.Pruning{Epoch: epoch, Version: 1, Turn: rng.Uint64() % 3}
		t.Prunings = append(t.Prunings, p)
		if !p.IsRevived() {
			t.Vanished = append(t.Vanished, epoch)
		}
	}
	return t
}

// Merging by range, merging the differences, amending, and merging the pages all give the record
// that [Merge] gives. No merge changes an earlier state of the record.
func TestPartsEqualTheWhole(t *testing.T) {
	seed := rand.Int63()
	rng := rand.New(rand.NewSource(seed))
	want := message.Retirement{Node: "n", Proof: message.NoProof}
	check := func(how string, got message.Retirement) {
		t.Helper()
		if !IsValid(&got) || hasher.Retirement(&got) != hasher.Retirement(&want) || !slices.Equal(got.Prunings, want.Prunings) {
			t.Fatalf("seed %d: %s gives\n%+v, want\n%+v", seed, how, got, want)
		}
	}

	merged, diffed, amended := Retirements{MaxListed: 2}, Retirements{MaxListed: 2}, Retirements{}
	merged.Set(hasher, want)
	diffed.Set(hasher, want)
	for range 500 {
		part := randomPart(rng)
		before, after, changed := merged.Merge(hasher, part)
		check("the earlier state", before)
		previous := want
		want = Merge(want, part)
		want.Proof = message.NoProof
		check("merging", after)
		if changed == reflect.DeepEqual(previous, want) {
			t.Fatalf("seed %d: merging %+v into %+v: changed = %t", seed, part, previous, changed)
		}

		change := Diff(&before, &after)
		diffed.Merge(hasher, change)
		check("merging the difference", *diffed.Of("n"))
		if change.Before > 0 {
			amended.Set(hasher, Merge(after, after))
		} else {
			amended.Amend(hasher, change)
		}
		check("amending", *amended.Of("n"))

		var paged Retirements
		for below := uint64(math.MaxUint64); ; {
			page, more := NewestPart(&want, below, 7)
			paged.Merge(hasher, page)
			if !more {
				break
			}
			below = page.Vanished[0]
		}
		check("paging", *paged.Of("n"))
	}

	amended.Rehash(hasher)
	if amended.Sum() != merged.Sum() {
		t.Errorf("seed %d: the amended table has another sum", seed)
	}
}

// An exchange carries the changes to a long record that a peer lacks, each with its own proof.
func TestRecentChangesKeepTheirProofs(t *testing.T) {
	rt := Retirements{MaxListed: 2}
	var sums []uint64
	for epoch := uint64(1); epoch <= 6; epoch++ {
		sums = append(sums, rt.Sum())
		rt.Merge(hasher, message.Retirement{Node: "n", Vanished: []uint64{epoch}, Proof: 100 - epoch})
	}

	want := []message.Retirement{
		{Node: "n", Proof: message.NoProof},
		{Node: "n", Vanished: []uint64{6}, Proof: 94},
		{Node: "n", Vanished: []uint64{5}, Proof: 95},
	}
	if got := rt.Recent(sums[4], 0); !reflect.DeepEqual(got, want) {
		t.Errorf("Recent = %+v, want %+v", got, want)
	}
}
