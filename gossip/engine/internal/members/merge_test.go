package members

import (
	"math/rand"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Merge is commutative, associative, and idempotent, and prunes exactly the incarnations that
// either input prunes.
func TestMergeRetirements(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewSource(1))
	epochs := func(above, limit uint64) (all []uint64) {
		for e := above + 1; e <= limit; e++ {
			if rng.Intn(3) == 0 {
				all = append(all, e)
			}
		}
		return all
	}
	random := func() message.Retirement {
		r := message.Retirement{Node: "n", Before: uint64(rng.Intn(6)), Gone: uint64(rng.Intn(4)), Proof: uint64(rng.Intn(5))}
		if r.Gone > 0 {
			r.Final = clock.Version(rng.Intn(4))
		}
		r.Kept, r.Vanished = epochs(0, r.Before), epochs(r.Before, 10)
		return r
	}
	type summary struct {
		gone     uint64
		final    clock.Version
		vanished [12]bool
	}
	summarize := func(r message.Retirement) summary { // omits the proof, which is only a hint
		s := summary{gone: r.Gone, final: r.Final}
		for i := range s.vanished {
			s.vanished[i] = IsPruned(&r, uint64(i)+1)
		}
		return s
	}
	for range 2000 {
		a, b, c := random(), random(), random()
		ab, ba := Merge(a, b), Merge(b, a)
		if summarize(ab) != summarize(ba) || ab.Proof != ba.Proof {
			t.Fatalf("%+v and %+v: %+v one way, %+v the other", a, b, ab, ba)
		}
		if l, r := Merge(ab, c), Merge(a, Merge(b, c)); summarize(l) != summarize(r) {
			t.Fatalf("%+v, %+v, %+v: %+v one way, %+v the other", a, b, c, l, r)
		}
		if again := Merge(ab, a); summarize(again) != summarize(ab) || again.Proof != ab.Proof {
			t.Fatalf("%+v again: %+v, was %+v", a, again, ab)
		}
		for e := uint64(1); e <= 12; e++ {
			if want := IsPruned(&a, e) || IsPruned(&b, e); IsPruned(&ab, e) != want {
				t.Fatalf("epoch %d of %+v and %+v: vanished is %t", e, a, b, !want)
			}
		}
	}
}
