package updates

import (
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Sums holds, for each space, the hash of a chunk's updates, including tombstones. A nil Sums is
// outdated, and the next comparison recomputes it.
type Sums []sum

type sum struct {
	space string
	hash  message.Hash
}

func (s *Sums) add(o Owned) {
	if *s == nil {
		return
	}
	for i := range *s {
		if one := &(*s)[i]; one.space == o.Update.Space {
			one.hash = one.hash.Plus(o.Member)
			return
		}
	}
	*s = append(*s, sum{o.Update.Space, o.Member})
}

func (s *Sums) take(o Owned) {
	for i := range *s {
		if one := &(*s)[i]; one.space == o.Update.Space {
			if one.hash = one.hash.Minus(o.Member); one.hash == (message.Hash{}) {
				*s = slices.Delete(*s, i, i+1)
			}
			return
		}
	}
}

// Of returns the sum of a space.
func (s Sums) Of(space string) message.Hash {
	for _, one := range s {
		if one.space == space {
			return one.hash
		}
	}
	return message.Hash{}
}

// equal reports whether two sums are of the same updates.
func (s Sums) equal(o Sums) bool {
	return len(s) == len(o) && !slices.ContainsFunc(s, func(one sum) bool { return o.Of(one.space) != one.hash })
}

// sumsOf computes the sums of some entries.
func (h *Hasher) sumsOf(entries []Entry) Sums {
	s := make(Sums, 0, 1)
	for _, en := range entries {
		s.add(h.OfEntry(en))
	}
	return s
}

// A Segment is the part of one chunk that lies in a range of versions.
type Stretch struct {
	Entries []Entry
	Sums    Sums // of Entries
}

// Segments iterates over the updates in (from, through]. For whole chunks it uses the cached sums,
// without visiting the updates.
func (l *Log) Stretches(from, through clock.Version, h *Hasher) iter.Seq[Stretch] {
	return func(yield func(Stretch) bool) {
		if l.many == nil {
			if l.countOne(from) > l.countOne(through) {
				all := []Entry{l.one}
				yield(Stretch{all, h.sumsOf(all)})
			}
			return
		}
		i, begin := l.many.above(from)
		last, end := l.many.above(through) // the first entry after the range
		for ; i < last || i == last && begin < end; i, begin = i+1, 0 {
			c := &l.many.list[i]
			all := c.entries
			if i == last {
				all = all[:end]
			}
			s := Stretch{Entries: all[begin:]}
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
