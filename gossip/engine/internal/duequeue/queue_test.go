package duequeue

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
	checks   int // calls to Retains
}

func (k *fakeReplica) ReplicaID() clock.Replica     { return clock.Replica{Node: k.node, Epoch: 1} }
func (k *fakeReplica) Retains(v clock.Version) bool { k.checks++; return k.retained[v] }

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
		case 0, 1, 2:
			if len(want) == 0 {
				continue
			}
			if got := q.Pop(); got != want[0] {
				t.Fatalf("Pop() = %+v, want %+v", got, want[0])
			}
			want = want[1:]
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

// While keys are refreshed, the queue stays short and ordered, and no Add checks many items.
func TestQueueSweepsGradually(t *testing.T) {
	t.Parallel()
	const keys = 5000
	rng := rand.New(rand.NewSource(1))
	for _, order := range []string{"in turn", "at random", "with random times"} {
		var q Queue[*fakeReplica]
		r := &fakeReplica{retained: map[clock.Version]bool{}}
		var newest [keys]clock.Version
		for v := clock.Version(1); v <= 20*keys; v++ {
			key, at := int(v%keys), clock.Timestamp(v)
			if order != "in turn" {
				key = rng.Intn(keys)
			}
			if order == "with random times" {
				at = clock.Timestamp(rng.Intn(keys))
			}
			delete(r.retained, newest[key])
			newest[key], r.retained[v], r.checks = v, true, 0
			q.Add(Item[*fakeReplica]{at, r, v}, func() int { return len(r.retained) })
			if r.checks > sweepStep || q.Len() > 3*keys {
				t.Fatalf("%s: Add %d checked %d of %d items, want at most %d of %d", order, v, r.checks, q.Len(), sweepStep, 3*keys)
			}
		}
		for last := q.First(); q.Len() > 0; {
			item := q.Pop()
			if item.before(&last) {
				t.Fatalf("%s: Pop() = %+v after %+v", order, item, last)
			}
			last = item
			delete(r.retained, item.Version)
		}
		if len(r.retained) > 0 {
			t.Errorf("%s: the queue lost %d retained items", order, len(r.retained))
		}
	}
}
