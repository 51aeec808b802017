package pack_test

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// writer is a node's state for one replica.
type writer struct {
	id        clock.Replica
	version   clock.Version
	elsewhere clock.Version // the highest version that another writer has replaced
	log       updates.Log
	arrivals  pack.Arrivals
	last      clock.Timestamp
}

func (w *writer) candidate(from clock.Version) pack.Candidate {
	return pack.Candidate{Replica: w.id, From: from, Version: w.version, Log: &w.log, Arrivals: w.arrivals, SupersededElsewhere: w.elsewhere}
}

// fixture is a packer with a backlog, part of which a peer already has.
type fixture struct {
	pack.Packer
	codec      *wire.Codec
	candidates []pack.Candidate
	theirs     []message.DigestEntry
	naive      []naiveCandidate

	writers map[clock.Replica]*writer
	latest  map[string]clock.Dot    // by key
	next    map[clock.Dot]clock.Dot // the superseder of each update
}

func newFixture(maxMessage int) *fixture {
	s := &fixture{codec: wire.New("test"), writers: map[clock.Replica]*writer{}, latest: map[string]clock.Dot{}, next: map[clock.Dot]clock.Dot{}}
	s.Config = pack.Config{Codec: s.codec, Hasher: updates.NewHasher("test"), MaxMessage: maxMessage, Successor: s.successor}
	return s
}

func (s *fixture) add(node string) *writer {
	w := &writer{id: clock.Replica{Node: node, Epoch: 1_700_000_000_000}}
	s.writers[w.id] = w
	return w
}

// write adds an update, which replaces an earlier one of the same key.
func (s *fixture) write(w *writer, u *model.Update) {
	w.version++
	u.Dot, w.last = clock.Dot{Replica: w.id, Version: w.version}, u.Time
	if old, ok := s.latest[string(u.Key)]; ok {
		by := s.writers[old.Replica]
		by.log.Remove(old.Version, s.Hasher)
		s.next[old] = u.Dot
		if by != w {
			by.elsewhere = max(by.elsewhere, old.Version)
		}
	}
	s.latest[string(u.Key)] = u.Dot
	w.log.Insert(s.Hasher.Hash(u), s.Hasher)
}

func (s *fixture) successor(d clock.Dot) (clock.Dot, bool) {
	by, ok := s.next[d]
	for next, more := by, ok; more; next, more = s.next[next] {
		by = next
	}
	return by, ok
}

// pack packs a message and returns its size. The seed breaks ties.
func (s *fixture) pack(seed int64, m *message.Message, room int) int {
	s.Rand = ties(seed)
	theirs := func(id clock.Replica) clock.Version {
		i := slices.IndexFunc(s.theirs, func(d message.DigestEntry) bool { return d.Replica == id })
		if i < 0 {
			return 0
		}
		return s.theirs[i].Version
	}
	return s.Fill(m, s.candidates, theirs, room, func(n, _ int) bool { return n <= s.MaxMessage }).Size
}

func ties(seed int64) *rand.Rand { return rand.New(rand.NewSource(seed)) }

// drawFixture draws a backlog in which each write has one update.
func drawFixture(t *rapid.T) *fixture { return drawWrites(t, rapid.Just(false)) }

// drawWrites draws a backlog. joined decides whether an update belongs to the previous update's
// write.
func drawWrites(t *rapid.T, joined *rapid.Generator[bool]) *fixture {
	s := newFixture(rapid.SampledFrom([]int{2100, 4000, 20000}).Draw(t, "most"))
	writers := make([]*writer, rapid.IntRange(1, 7).Draw(t, "replicas"))
	arrivals := make([][]arrived, len(writers))
	skew := make([]time.Duration, len(writers))
	for r := range writers {
		writers[r] = s.add(fmt.Sprint("r", r))
		skew[r] = rapid.SampledFrom([]time.Duration{0, 0, 0, -time.Hour, time.Hour, -40 * time.Second}).Draw(t, "skew")
	}
	now := time.UnixMilli(1_700_000_000_000)
	for range rapid.IntRange(1, 10).Draw(t, "steps") {
		now = now.Add(time.Duration(rapid.IntRange(1, 60_000).Draw(t, "pause")) * time.Millisecond)
		for r, w := range writers {
			before := w.version
			at := max(w.last, clock.TimestampOf(now.Add(skew[r]))+clock.Timestamp(rapid.IntRange(0, 3).Draw(t, "tick")))
			for range rapid.SampledFrom([]int{0, 0, 1, 1, 2, 5, 20}).Draw(t, "run") {
				if at == 0 || at != w.last || !joined.Draw(t, "joined") {
					at += clock.Timestamp(rapid.SampledFrom([]int{1, 1 << 16, 40 << 16}).Draw(t, "later"))
				}
				s.write(w, &model.Update{
					Time:  at,
					Space: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "space"),
					Key:   []byte{byte(rapid.IntRange(0, 20).Draw(t, "key"))},
					Value: make([]byte, rapid.SampledFrom([]int{0, 1, 30, 30, 100, 300, 1300}).Draw(t, "value")),
				})
			}
			if w.version > before {
				arrivals[r] = append(arrivals[r], arrived{w.version, clock.TimestampOf(now)})
				w.arrivals.Record(w.version, now)
			}
		}
	}
	for r, w := range writers {
		from := clock.Version(rapid.IntRange(0, int(w.version)).Draw(t, "known"))
		if from > 0 {
			s.theirs = append(s.theirs, message.DigestEntry{Replica: w.id, Version: from})
		}
		if from < w.version {
			b := naiveCandidate{id: w.id, from: from, version: w.version, arrivals: arrivals[r]}
			for en := range w.log.After(from) {
				b.updates = append(b.updates, en.Update)
			}
			s.candidates, s.naive = append(s.candidates, w.candidate(from)), append(s.naive, b)
		}
	}
	return s
}

// equalBacklogs returns a fixture in which the peer lacks count updates of each replica. Each
// update has a 20-byte key and a 100-byte value.
func equalBacklogs(o pack.Order, replicas, count int) *fixture {
	s := newFixture(1 << 20)
	s.Order = o
	now := time.UnixMilli(1_700_000_000_000)
	for r := range replicas {
		w := s.add(fmt.Sprintf("writer-%03d", r))
		for i := range count {
			s.write(w, &model.Update{
				Time:  clock.TimestampOf(now.Add(time.Duration(i) * time.Millisecond)),
				Space: "map", Key: fmt.Appendf(nil, "key-%06d-%09d", r, i), Value: make([]byte, 100),
			})
		}
		w.arrivals.Record(w.version, now.Add(time.Minute))
		s.candidates = append(s.candidates, w.candidate(0))
	}
	return s
}

// newMessage returns a message without updates.
func newMessage() *message.Message {
	return &message.Message{Kind: message.Push, From: clock.Replica{Node: "node", Epoch: 1}, To: 1_700_000_000_000, Exchange: 9}
}

// sameBatches reports whether two lists have the same ranges and updates, in the same order.
func sameBatches(a, b []message.Batch) bool {
	return slices.EqualFunc(a, b, func(a, b message.Batch) bool {
		return a.Replica == b.Replica && a.From == b.From && a.Through == b.Through && slices.Equal(a.Updates, b.Updates)
	})
}

func describe(batches []message.Batch) string {
	var s strings.Builder
	for _, b := range batches {
		fmt.Fprintf(&s, "%v (%d,%d]:", b.Replica, b.From, b.Through)
		for _, u := range b.Updates {
			fmt.Fprintf(&s, " %d", u.Version)
		}
		s.WriteByte('\n')
	}
	return s.String()
}
