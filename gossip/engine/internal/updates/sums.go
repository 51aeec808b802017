package updates

import (
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Sums holds, for each space, the hash of a chunk's updates, including tombstones. A nil Sums is
// outdated, and the next comparison recomputes it.
type Sums []spaceSum

type spaceSum struct {
	space string
	hash  message.Hash
}

func (s *Sums) add(o Hashed) {
	if *s == nil {
		return
	}
	for i := range *s {
		if entry := &(*s)[i]; entry.space == o.Update.Space {
			entry.hash = entry.hash.Plus(o.Member)
			return
		}
	}
	*s = append(*s, spaceSum{o.Update.Space, o.Member})
}

func (s *Sums) remove(o Hashed) {
	for i := range *s {
		if entry := &(*s)[i]; entry.space == o.Update.Space {
			if entry.hash = entry.hash.Minus(o.Member); entry.hash == (message.Hash{}) {
				*s = slices.Delete(*s, i, i+1)
			}
			return
		}
	}
}

// Of returns the sum of a space.
func (s Sums) Of(space string) message.Hash {
	for _, entry := range s {
		if entry.space == space {
			return entry.hash
		}
	}
	return message.Hash{}
}

// equal reports whether two sums are of the same updates.
func (s Sums) equal(o Sums) bool {
	return len(s) == len(o) && !slices.ContainsFunc(s, func(entry spaceSum) bool { return o.Of(entry.space) != entry.hash })
}

// sumsOf computes the sums of some entries.
func (h *Hasher) sumsOf(entries []Entry) Sums {
	s := make(Sums, 0, 1)
	for _, en := range entries {
		s.add(h.HashEntry(en))
	}
	return s
}

// A Segment is the part of one chunk that lies in a range of versions.
type Segment struct {
	Entries []Entry
	Sums    Sums // of Entries
}

// Segments iterates over the updates in (from, through]. For whole chunks it uses the cached sums,
// without visiting the updates.
func (l *Log) Segments(from, through clock.Version, h *Hasher) iter.Seq[Segment] {
	return func(yield func(Segment) bool) {
		if l.chunks == nil {
			if l.countSingle(from) > l.countSingle(through) {
				all := []Entry{l.single}
				yield(Segment{all, h.sumsOf(all)})
			}
			return
		}
		i, begin := l.chunks.above(from)
		last, end := l.chunks.above(through) // the first entry after the range
		for ; i < last || i == last && begin < end; i, begin = i+1, 0 {
			c := &l.chunks.list[i]
			all := c.entries
			if i == last {
				all = all[:end]
			}
			s := Segment{Entries: all[begin:]}
			switch {
			case begin > 0 || i == last:
				s.Sums = h.sumsOf(s.Entries)
			case c.sums == nil:
				c.sums = h.sumsOf(all)
				fallthrough
			default:
				s.Sums = c.sums
			}
			if !yield(s) {
				return
			}
		}
	}
}
