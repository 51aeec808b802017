package collect

import (
	"cmp"
	"math/rand"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

type fakeReplica struct {
	node     string
	retained map[clock.Version]bool
}

func (k *fakeReplica) ID() clock.Replica            { return clock.Replica{Node: k.node, Epoch: 1} }
func (k *fakeReplica) Retains(v clock.Version) bool { return k.retained[v] }

// Items are popped in order of time, and the queue releases memory as it empties.
func TestQueueShrinks(t *testing.T) {
	t.Parallel()
	var q Queue[*fakeReplica]
	r := &fakeReplica{}
	const n = 10_000
	for v := clock.Version(1); v <= n; v++ {
		q.Add(Item[*fakeReplica]{clock.Timestamp(v * 7919 % n), r, v}, func() int { return n })
	}
	for i := range n {
		if got := q.Pop(); got.Time != clock.Timestamp(i) {
			t.Fatalf("Pop %d: time = %d, want %d", i, got.Time, i)
		}
		if room, limit := len(q.items.chunks)*chunkLen, q.Len()+2*chunkLen; room > limit {
			t.Fatalf("capacity = %d with %d items, want at most %d", room, q.Len(), limit)
		}
	}
}

// A queue behaves like a sorted slice under random operations.
func TestQueueMatchesSortedSlice(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewSource(1))
	replicas := []*fakeReplica{{node: "a"}, {node: "b"}}
	var q Queue[*fakeReplica]
	var want []Item[*fakeReplica]
	for range 5000 {
		switch rng.Intn(8) {
		default:
			item := Item[*fakeReplica]{clock.Timestamp(rng.Intn(50)), replicas[rng.Intn(2)], clock.Version(rng.Intn(1000))}
			q.Add(item, func() int { return len(want) + 1 })
			want = append(want, item)
			slices.SortStableFunc(want, func(a, b Item[*fakeReplica]) int {
				return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Replica.node, b.Replica.node), cmp.Compare(a.Version, b.Version))
			})
		case 0, 1:
			if len(want) == 0 {
				continue
			}
			if got := q.Pop(); got != want[0] {
				t.Fatalf("Pop() = %+v, want %+v", got, want[0])
			}
			want = want[1:]
		case 2:
			keep := func(i Item[*fakeReplica]) bool { return i.Version%7 != 0 }
			q.Filter(keep)
			want = slices.DeleteFunc(want, func(i Item[*fakeReplica]) bool { return !keep(i) })
		}
		if q.Len() != len(want) {
			t.Fatalf("Len() = %d, want %d", q.Len(), len(want))
		}
	}
}

// The items of superseded updates are removed once they are the majority.
func TestQueueDropsSuperseded(t *testing.T) {
	t.Parallel()
	var q Queue[*fakeReplica]
	r := &fakeReplica{retained: map[clock.Version]bool{}}
	const retained = 100
	for v := clock.Version(1); v <= 100_000; v++ {
		r.retained[v] = true
		delete(r.retained, v-retained)
		q.Add(Item[*fakeReplica]{clock.Timestamp(v), r, v}, func() int { return retained })
		if q.Len() > 1025 {
			t.Fatalf("Len() = %d after %d updates of which %d are retained, want at most 1025", q.Len(), v, retained)
		}
	}
}
