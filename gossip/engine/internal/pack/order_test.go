package pack_test

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var backlogs = flag.Int("backlogs", 3, "how many backlogs are packed for every room")

var orders = []pack.Order{pack.Hybrid, pack.Span, pack.Depth, pack.Breadth}

func TestOrderString(t *testing.T) {
	t.Parallel()
	want := "[hybrid span depth breadth order 4]"
	if got := fmt.Sprint(append(slices.Clone(orders), pack.Breadth+1)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// arrived records when a range of versions arrived.
type arrived struct {
	through clock.Version
	at      clock.Timestamp
}

// naiveCandidate is a replica of which a peer lacks updates, described without the types under
// test.
type naiveCandidate struct {
	id       clock.Replica
	from     clock.Version
	version  clock.Version
	updates  []*model.Update // pending
	arrivals []arrived
}

// time returns an update's timestamp, clamped to the 30 s before its arrival. If u is nil, it
// returns the arrival time.
func (b naiveCandidate) time(u *model.Update, version clock.Version) clock.Timestamp {
	i := slices.IndexFunc(b.arrivals, func(a arrived) bool { return a.through >= version })
	at := b.arrivals[i].at
	if u == nil {
		return at
	}
	return min(max(u.Time, clock.TimestampOf(at.Time().Add(-30*time.Second))), at)
}

func (b naiveCandidate) oldest() clock.Timestamp {
	if len(b.updates) == 0 {
		return b.time(nil, b.from+1)
	}
	return b.time(b.updates[0], b.updates[0].Version)
}

func (b naiveCandidate) newest() clock.Timestamp {
	if len(b.updates) == 0 {
		return b.time(nil, b.version)
	}
	u := b.updates[len(b.updates)-1]
	return b.time(u, u.Version)
}

// naivePacker adds one update at a time, and encodes the whole message each time.
type naivePacker struct {
	codec     *wire.Codec
	base      message.Message
	max       int
	batches   []message.Batch
	updates   int
	encoded   []byte // the last attempt
	unordered bool   // a batch that is extended moves to the end
}

// try adds the next update of b if it fits within limit, and reports whether it did. A replica
// without retained updates gets one empty batch instead.
func (s *naivePacker) try(b naiveCandidate, limit int) bool {
	next := slices.Clone(s.batches)
	i := slices.IndexFunc(next, func(o message.Batch) bool { return o.Replica == b.id })
	var batch message.Batch
	if i < 0 {
		batch = message.Batch{Replica: b.id, From: b.from, Through: b.from}
		i = len(next)
		next = append(next, batch)
	}
	batch = next[i]
	n := len(batch.Updates)
	if n < len(b.updates) {
		batch.Updates = append(slices.Clone(batch.Updates), b.updates[n])
		batch.Through = b.updates[n].Version
	}
	if n+1 >= len(b.updates) {
		batch.Through = b.version
	}
	next[i] = batch
	if s.unordered {
		next = append(slices.Delete(next, i, i+1), batch)
	}
	m := s.base
	m.Batches = next
	s.encoded = s.codec.Append(s.encoded[:0], &m)
	size := len(s.encoded)
	free := s.updates == 0 && (len(b.updates) > 0 || len(s.batches) == 0) // R2
	if size > limit && !(free && size <= s.max) {
		return false
	}
	s.batches = next
	if len(b.updates) > 0 {
		s.updates++
	}
	return true
}

// run packs the replicas in order until an update does not fit.
func (s *naivePacker) run(all []naiveCandidate, limit int) {
	for _, b := range all {
		done := 0
		if i := slices.IndexFunc(s.batches, func(o message.Batch) bool { return o.Replica == b.id }); i >= 0 {
			if s.batches[i].Through == b.version {
				continue
			}
			done = len(s.batches[i].Updates)
		}
		for range max(1, len(b.updates)) - done {
			if !s.try(b, limit) {
				return
			}
		}
	}
}

// begun reports whether the message has a batch of b.
func (s *naivePacker) begun(b naiveCandidate) bool {
	return slices.ContainsFunc(s.batches, func(o message.Batch) bool { return o.Replica == b.id })
}

// pack packs in the given order. The order of all breaks ties.
func (s *naivePacker) pack(o pack.Order, all []naiveCandidate, room int) []message.Batch {
	base := s.codec.Size(&s.base)
	limit := min(base+room, s.max)
	by := func(less func(a, b naiveCandidate) int) []naiveCandidate {
		all := slices.Clone(all)
		slices.SortStableFunc(all, less)
		return all
	}
	s.unordered = o == pack.Hybrid
	switch o {
	case pack.Span:
		s.run(by(func(a, b naiveCandidate) int { return cmp.Compare(b.version-b.from, a.version-a.from) }), limit)
	case pack.Depth:
		s.run(by(func(a, b naiveCandidate) int { return len(b.updates) - len(a.updates) }), limit)
	case pack.Hybrid:
		oldest := by(func(a, b naiveCandidate) int { return cmp.Compare(a.oldest(), b.oldest()) })
		newest := by(func(a, b naiveCandidate) int { return cmp.Compare(b.newest(), a.newest()) })
		s.run(oldest, base+(limit-base)/2)
		s.run(slices.DeleteFunc(newest, s.begun), limit)
		s.run(oldest, limit)
	case pack.Breadth:
		all = by(func(a, b naiveCandidate) int { return min(1, len(b.updates)) - min(1, len(a.updates)) })
		for rank := 1; ; rank++ {
			some := false
			for _, b := range all {
				if max(1, len(b.updates)) >= rank {
					some = true
					if !s.try(b, limit) {
						return s.batches
					}
				}
			}
			if !some {
				break
			}
		}
	}
	return s.batches
}

// check packs one message, and compares it with the result of naivePacker.
func (s *fixture) check(t rapid.TB, o pack.Order, room int) {
	m := newMessage()
	base := s.codec.Size(m)
	naive := naivePacker{codec: s.codec, base: *m, max: s.MaxMessage}
	all := slices.Clone(s.naive)
	const seed = 5
	ties(seed).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	want := naive.pack(o, all, room)

	s.Order = o
	size := s.pack(seed, m, room)
	if !sameBatches(m.Batches, want) {
		t.Fatalf("%v, room %d: packed\n%swant\n%s", o, room, describe(m.Batches), describe(want))
	}
	if n := len(s.codec.Encode(m)); n != size {
		t.Fatalf("%v, room %d: size %d, encoded to %d", o, room, size, n)
	}
	updates := 0
	for _, b := range m.Batches {
		updates += len(b.Updates)
	}
	if size > s.MaxMessage || size > base+room && updates > 1 {
		t.Fatalf("%v, room %d: %d updates in %d bytes of %d (I11)", o, room, updates, size, s.MaxMessage)
	}
}

// For any backlog and room, each order packs the same batches as naivePacker.
func TestOrdersMatchNaive(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		s := drawFixture(rt)
		for _, o := range orders {
			for range 2 {
				s.check(rt, o, rapid.IntRange(1, 1500).Draw(rt, "room"))
				s.check(rt, o, rapid.IntRange(1, 25_000).Draw(rt, "room"))
			}
		}
	})
}

// The same holds on a few backlogs for every room up to 100 bytes, and in steps of 1% above that.
func TestOrdersForEveryRoom(t *testing.T) {
	t.Parallel()
	fixtures := rapid.Custom(drawFixture)
	for seed := range *backlogs {
		s := fixtures.Example(seed)
		for _, o := range orders {
			for room := 1; room < 4000; room += 1 + room/100 {
				s.check(t, o, room)
			}
		}
	}
}

// With equal backlogs, Breadth gives every replica the same number of updates,
// or one more.
func TestBreadthIsFair(t *testing.T) {
	t.Parallel()
	s := equalBacklogs(pack.Breadth, 12, 30)
	for room := 200; room < 50_000; room += room / 20 {
		m := newMessage()
		size := s.pack(int64(room), m, room)
		least, most := 30, 0
		for _, b := range m.Batches {
			least, most = min(least, len(b.Updates)), max(most, len(b.Updates))
		}
		if len(m.Batches) < 12 {
			least = 0
		}
		if most > least+1 {
			t.Fatalf("room %d: replicas got %d to %d updates, want a difference of at most 1", room, least, most)
		}
		if n := len(s.codec.Encode(m)); n != size {
			t.Fatalf("room %d: size %d, encoded to %d", room, size, n)
		}
	}
}

// Ties are broken at random for each message, so every replica sometimes comes first.
func TestTiesAreRandom(t *testing.T) {
	t.Parallel()
	s := equalBacklogs(pack.Hybrid, 4, 1)
	for _, o := range orders {
		s.Order = o
		first := map[clock.Replica]int{}
		for seed := range int64(200) {
			m := newMessage()
			s.pack(seed, m, 1)
			first[m.Batches[0].Replica]++
		}
		for r, n := range first {
			if n < 25 {
				t.Errorf("%v: %v was first %d times of 200, want at least 25", o, r, n)
			}
		}
		if len(first) < 4 {
			t.Errorf("%v: only %d of 4 replicas were ever first", o, len(first))
		}
	}
}
