package pack_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"pgregory.net/rapid"
)

// splitAt returns the first missing update of a write that m contains only in part, or nil.
func (s *fixture) splitAt(m *message.Message) *model.Update {
	for _, b := range m.Batches {
		if n := len(b.Updates); n > 0 {
			if next := s.writers[b.Replica].log.Next(b.Through); next != nil && pack.IsJoined(b.Updates[n-1], next) {
				return next
			}
		}
	}
	return nil
}

// fitsAlone reports whether the part of u's write that the peer lacks fits in one message.
func (s *fixture) fitsAlone(u *model.Update) bool {
	m := newMessage()
	b := message.Batch{Replica: u.Replica, Through: u.Version}
	for _, d := range s.theirs {
		if d.Replica == u.Replica {
			b.From = d.Version
		}
	}
	for en := range s.writers[u.Replica].log.After(b.From) {
		if pack.IsJoined(en.Update, u) {
			b.Updates = append(b.Updates, en.Update)
		}
	}
	m.Batches = []message.Batch{b}
	return s.codec.Size(m) <= s.MaxMessage
}

// oftenJoined joins most updates to the previous one.
var oftenJoined = rapid.SampledFrom([]bool{true, true, true, true, false})

// A message is never empty, and splits a write only if that write fits in no message (R2, R15).
func TestWritesAreWhole(t *testing.T) {
	t.Parallel()
	cut := 0
	rapid.Check(t, func(t *rapid.T) {
		s := drawWrites(t, oftenJoined)
		for range 10 {
			s.Order = rapid.SampledFrom(orders).Draw(t, "order")
			room := rapid.IntRange(1, 6000).Draw(t, "room")
			s.checkWhole(t, room)
			m := newMessage()
			s.SplitWrites = true
			if s.pack(1, m, room); s.splitAt(m) != nil {
				cut++
			}
		}
	})
	if cut == 0 {
		t.Error("no message split a write with SplitWrites set, so the inputs don't exercise R15")
	}
}

// checkWhole packs a message, and fails if it splits a write needlessly.
func (s *fixture) checkWhole(t *rapid.T, room int) {
	s.SplitWrites = false
	m := newMessage()
	size := s.pack(1, m, room)
	if n := len(s.codec.Encode(m)); n != size {
		t.Fatalf("size %d, encoded to %d", size, n)
	}
	if len(s.candidates) > 0 && len(m.Batches) == 0 {
		t.Fatalf("room %d: the message is empty, want at least one batch", room)
	}
	left := s.splitAt(m)
	if left != nil && s.fitsAlone(left) {
		t.Fatalf("room %d: a write was split before %v\n%s", room, left.Dot, describe(m.Batches))
	}
	if left == nil && pack.CutHoles(m) {
		if u := s.splitAt(m); u != nil {
			t.Fatalf("without holes: a write was split before %v\n%s", u.Dot, describe(m.Batches))
		}
	}
}

// A write that fits in no message is split, so that it does not block later writes.
func TestOversizedWriteIsSplit(t *testing.T) {
	t.Parallel()
	s := newFixture(2000)
	w := s.add("r")
	for i := range 4 {
		s.write(w, &model.Update{Time: 1, Space: "a", Key: []byte{byte(i)}, Value: make([]byte, 900)})
	}
	s.write(w, &model.Update{Time: 2, Space: "a", Key: []byte{9}})
	var got []int
	for from := clock.Version(0); from < w.version && len(got) < 9; {
		s.candidates = []pack.Candidate{w.candidate(from)}
		m := newMessage()
		s.pack(1, m, 100)
		from = m.Batches[0].Through
		got = append(got, len(m.Batches[0].Updates))
	}
	if want := []int{2, 2, 1}; !slices.Equal(got, want) {
		t.Errorf("updates per message = %v, want %v", got, want)
	}
}

// measuringCodec counts the calls of UpdateSize.
type measuringCodec struct {
	message.Codec
	calls int
}

func (c *measuringCodec) UpdateSize(u *model.Update) int {
	c.calls++
	return c.Codec.UpdateSize(u)
}

// The work of packing a write that exceeds the budget is proportional to its size.
func TestLargeWriteIsMeasuredOnce(t *testing.T) {
	t.Parallel()
	const count = 500
	s := newFixture(1 << 20)
	codec := &measuringCodec{Codec: s.codec}
	s.Codec = codec
	w := s.add("r")
	for i := range count {
		s.write(w, &model.Update{Time: 1, Space: "a", Key: fmt.Append(nil, i)})
	}
	s.candidates = []pack.Candidate{w.candidate(0)}

	m := newMessage()
	s.pack(1, m, 100)
	if got := len(m.Batches[0].Updates); got != count || codec.calls > 2*count {
		t.Errorf("packed %d updates with %d measurements, want %d with at most two each", got, codec.calls, count)
	}
}

// A batch from Gapless never splits a write.
func TestGaplessIsWhole(t *testing.T) {
	t.Parallel()
	cut := 0
	rapid.Check(t, func(t *rapid.T) {
		s := drawWrites(t, oftenJoined)
		for i := range s.candidates {
			room := pack.Room{
				Bytes: rapid.IntRange(1, 2000).Draw(t, "bytes"), MaxBytes: rapid.IntRange(2000, 9000).Draw(t, "whole"),
				AtLeastOneWrite: rapid.Bool().Draw(t, "first"), AllowClosed: rapid.Bool().Draw(t, "closing"),
			}
			s.SplitWrites = false
			b, size, _ := s.Gapless(&s.candidates[i], room, nil)
			m := &message.Message{Batches: []message.Batch{b}}
			if u := s.splitAt(m); u != nil || size > room.MaxBytes {
				t.Fatalf("%+v: got %d bytes and a split before %v, want at most MaxBytes and no split\n%s", room, size, u, describe(m.Batches))
			}
			s.SplitWrites = true
			if m.Batches[0], _, _ = s.Gapless(&s.candidates[i], room, nil); s.splitAt(m) != nil {
				cut++
			}
		}
	})
	if cut == 0 {
		t.Error("no batch split a write with SplitWrites set, so the inputs don't exercise R15")
	}
}

// BenchmarkPack packs one stream message of 128 KiB.
func BenchmarkPack(b *testing.B) {
	for _, backlog := range []struct{ replicas, updates int }{{128, 100}, {1, 100_000}} {
		s := equalBacklogs(pack.Hybrid, backlog.replicas, backlog.updates)
		for _, o := range orders {
			b.Run(fmt.Sprintf("%dx%d/%v", backlog.replicas, backlog.updates, o), func(b *testing.B) {
				s.Order = o
				b.ReportAllocs()
				for seed := int64(0); b.Loop(); seed++ {
					m := newMessage()
					if s.pack(seed, m, 128<<10) < 127<<10 {
						b.Fatal("the message is not full")
					}
				}
			})
		}
	}
}
