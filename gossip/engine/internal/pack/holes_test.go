package pack_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A batch from Gapless has every retained update in its range. The superseder of each hole is in
// the batch or listed in needs (R3).
func TestGapless(t *testing.T) {
	t.Parallel()
	seen := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		s := drawFixture(t)
		for i := range s.candidates {
			c := &s.candidates[i]
			room := pack.Room{
				Bytes: rapid.IntRange(1, 2000).Draw(t, "bytes"), MaxBytes: rapid.IntRange(2000, 9000).Draw(t, "whole"),
				AtLeastOneWrite: rapid.Bool().Draw(t, "first"), AllowClosed: rapid.Bool().Draw(t, "closing"),
			}
			b, size, needs := s.Gapless(c, room, nil)
			if size > room.MaxBytes || !b.Closed && len(b.Updates) > 1 && size > room.Bytes {
				t.Fatalf("%d updates in %d bytes, room for %+v", len(b.Updates), size, room)
			}
			next := b.Updates
			for v := c.From + 1; v <= b.Through; v++ {
				if c.Log.Has(v) {
					if len(next) == 0 || next[0].Version != v {
						t.Fatalf("%v is retained, and not in %s", v, describe([]message.Batch{b}))
					}
					next = next[1:]
					continue
				}
				by, _ := s.successor(clock.Dot{Replica: c.Replica, Version: v})
				named := slices.ContainsFunc(needs, func(d message.DigestEntry) bool { return d.Replica == by.Replica && d.Version >= by.Version })
				if !b.Closed || !named && (by.Replica != c.Replica || by.Version > b.Through) {
					t.Fatalf("%v was replaced by %v, which is neither in %s, closed %t, nor in %v",
						v, by, describe([]message.Batch{b}), b.Closed, needs)
				}
				seen["closed hole"]++
			}
			if len(next) > 0 {
				t.Fatalf("%d updates after the end of %s", len(next), describe([]message.Batch{b}))
			}
			if len(needs) > 0 {
				seen["named"]++
			}
			if b.From == b.Through {
				seen["empty"]++
			}
		}
	})
	for _, what := range []string{"closed hole", "named", "empty"} {
		if seen[what] == 0 {
			t.Errorf("no input covered the case %q", what)
		}
	}
}

// A hole is closed if its superseder is in the same message or known to the receiver, and open
// otherwise (R3).
func TestClosedHoles(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := drawFixture(t)
		s.Order = rapid.SampledFrom(orders).Draw(t, "order")
		m := newMessage()
		s.pack(1, m, rapid.IntRange(1, 5000).Draw(t, "room"))
		covers := func(d clock.Dot) bool {
			return slices.ContainsFunc(m.Batches, func(b message.Batch) bool { return b.Replica == d.Replica && b.Through >= d.Version }) ||
				slices.ContainsFunc(s.theirs, func(e message.DigestEntry) bool { return e.Replica == d.Replica && e.Version >= d.Version })
		}
		for _, b := range m.Batches {
			holes, open := 0, 0
			for v := b.From + 1; v <= b.Through; v++ {
				if s.writers[b.Replica].log.Has(v) {
					continue
				}
				holes++
				if by, ok := s.successor(clock.Dot{Replica: b.Replica, Version: v}); !ok || !covers(by) {
					open++
				}
			}
			if b.Closed != (holes > 0 && open == 0) {
				t.Fatalf("%d of %d holes of %v are open, Closed is %t", open, holes, b.Replica, b.Closed)
			}
		}
	})
}
