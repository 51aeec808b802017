package collect

import (
	"cmp"
	"math/rand"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

type kept struct {
	node string
	all  map[clock.Version]bool
}

func (k *kept) ID() clock.Replica            { return clock.Replica{Node: k.node, Epoch: 1} }
func (k *kept) Retains(v clock.Version) bool { return k.all[v] }

// Items are popped in order of time, and the queue releases memory as it empties.
func TestQueueShrinks(t *testing.T) {
	t.Parallel()
	var q Queue[*kept]
	r := &kept{}
	const n = 10_000
	for v := clock.Version(1); v <= n; v++ {
		q.Add(Item[*kept]{clock.Timestamp(v * 7919 % n), r, v}, func() int { return n })
	}
	for i := range n {
		if got := q.Pop(); got.Time != clock.Timestamp(i) {
			t.Fatalf("item %d has time %d", i, got.Time)
		}
		if room, most := len(q.items.all)*pieceLen, q.Len()+2*pieceLen; room > most {
			t.Fatalf("room for %d with %d items, at most %d", room, q.Len(), most)
		}
	}
}

// A queue behaves like a sorted slice under random operations.
func TestQueueAgainstObvious(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewSource(1))
	replicas := []*kept{{node: "a"}, {node: "b"}}
	var q Queue[*kept]
	var slow []Item[*kept]
	for range 5000 {
		switch rng.Intn(8) {
		default:
			one := Item[*kept]{clock.Timestamp(rng.Intn(50)), replicas[rng.Intn(2)], clock.Version(rng.Intn(1000))}
			q.Add(one, func() int { return len(slow) + 1 })
			slow = append(slow, one)
			slices.SortStableFunc(slow, func(a, b Item[*kept]) int {
				return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Replica.node, b.Replica.node), cmp.Compare(a.Version, b.Version))
			})
		case 0, 1:
			if len(slow) == 0 {
				continue
			}
			if got := q.Pop(); got != slow[0] {
				t.Fatalf("first %+v, want %+v", got, slow[0])
			}
			slow = slow[1:]
		case 2:
			odd := func(i Item[*kept]) bool { return i.Version%7 != 0 }
			q.Keep(odd)
			slow = slices.DeleteFunc(slow, func(i Item[*kept]) bool { return !odd(i) })
		}
		if q.Len() != len(slow) {
			t.Fatalf("%d items, want %d", q.Len(), len(slow))
		}
	}
}

// The items of superseded updates are removed once they are the majority.
func TestSupersededAreForgotten(t *testing.T) {
	t.Parallel()
	var q Queue[*kept]
	r := &kept{all: map[clock.Version]bool{}}
	const retained = 100
	for v := clock.Version(1); v <= 100_000; v++ {
		r.all[v] = true
		delete(r.all, v-retained)
		q.Add(Item[*kept]{clock.Timestamp(v), r, v}, func() int { return retained })
		if q.Len() > 1025 {
			t.Fatalf("%d items after %d updates of which %d are retained", q.Len(), v, retained)
		}
	}
}
