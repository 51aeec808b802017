//go:build long

// See export_test.go for why these quick tests have the tag long.

package model

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

var replicaA = clock.Replica{Node: "a", Epoch: 1}

// eventAt returns the event that replicaA appends with a version.
func eventAt(v int) *Update {
	return &Update{Replica: replicaA, Version: clock.Version(v), Time: clock.Timestamp(v), Key: eventKey(1, uint64(v))}
}

// A stalled watch holds only events that are still in the log.
func TestLogWatchIsBounded(t *testing.T) {
	const n = 1000
	var m Log[string]
	w := &logWatcher{chunksSince: m.chunksSince}
	w.Start()
	for i := 1; i <= 3*n; i++ {
		w.Note(Change{New: eventAt(i)})
		if i > n {
			w.Note(Change{New: &Update{Kind: Tombstone, Key: []byte("a"), Value: cutoffAt(eventAt(i - n)).append(nil)}})
		}
		if w.Len() != min(i, n) {
			t.Fatalf("after %d events, the watch holds %d, want %d", i, w.Len(), min(i, n))
		}
	}
	w.Note(Change{Old: eventAt(3*n - 500)})
	w.Take()
	if got := slices.Collect(w.drain); len(got) != n-1 || got[0].Version != 2*n+1 {
		t.Errorf("Take gives %d events from version %d, want %d from %d", len(got), got[0].Version, n-1, 2*n+1)
	}
}

// Finding the newest or the oldest events examines a logarithmic number of the others.
func TestLogSearchWork(t *testing.T) {
	const n = 200 * logChunkLen
	var m Log[string]
	for i := 1; i <= n; i++ {
		m.Apply(eventAt(i))
	}
	l, examined := m.node("a").incarnation(1), 0
	below := func(v clock.Version) func(*Update) bool {
		return func(u *Update) bool { examined++; return u.Version < v }
	}
	if chunks := len(l.after(below(n))) + len(l.before(below(2))) + len(l.oldest(1)); chunks != 3 || examined > 20 {
		t.Errorf("three searches examined %d events and found %d chunks, want at most 20 and 3", examined, chunks)
	}
}

// Since and truncations find the right events in a long log, also after some were reissued, removed,
// or applied out of order.
func TestLogSearchMatchesScan(t *testing.T) {
	const n = 4 * logChunkLen
	replicaB := clock.Replica{Node: "a", Epoch: 2}
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var m Log[string]
		var all []*Update
		apply := func(u *Update) {
			all = slices.DeleteFunc(all, func(old *Update) bool { return m.Supersedes(u, old) })
			if m.Apply(u); !u.IsTombstone() {
				all = append(all, u)
			}
		}
		for i := 1; i <= n; i++ {
			all = append(all, eventAt(i))
			m.Apply(all[i-1])
		}
		version := clock.Version(0)
		for range rng.IntN(3) {
			// Prefer the ends of chunks.
			first := max(1, rng.IntN(4)*logChunkLen+rng.IntN(3))
			discard := rng.IntN(2) == 0
			for seq := first; seq < first+[]int{1, logChunkLen}[seed%2]; seq++ {
				u := eventAt(seq)
				if discard && slices.ContainsFunc(all, func(e *Update) bool { return e.Dot == u.Dot }) {
					m.Discard(u)
					all = slices.DeleteFunc(all, func(e *Update) bool { return e.Dot == u.Dot })
				} else {
					version++
					u.Dot, u.Time = clock.Dot{Replica: replicaB, Version: version}, 2*n+clock.Timestamp(version)
				}
				apply(u)
			}
		}
		for range 2 {
			slices.SortFunc(all, compareUpdates)
			v := clock.NewVector([]clock.Entry{
				{Replica: replicaA, Version: clock.Version(rng.IntN(n + 300))}, {Replica: replicaB, Version: clock.Version(rng.IntN(int(version) + 1))},
			})
			want := slices.DeleteFunc(slices.Clone(all), func(u *Update) bool { return v.Covers(u.Dot) })
			if got := slices.Collect(mergeEvents(m.chunksSince(v), v)); !slices.Equal(got, want) || m.count != len(all) {
				t.Fatalf("seed %d: %d of %d events since %v, want %d of %d", seed, len(got), m.count, v, len(want), len(all))
			}
			apply(&Update{Kind: Tombstone, Key: []byte("a"), Value: cutoffAt(all[rng.IntN(len(all)-1)]).append(nil)})
		}
	}
}
