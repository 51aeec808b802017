package updates

import (
	"iter"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Sums holds, for each space, the hash of a chunk's updates, including tombstones. It is sorted by
// space, and omits the spaces without updates.
type Sums []spaceSum

type spaceSum struct {
	space string
	hash  message.Hash
	count int32
	marks marks // of the updates, and perhaps of some that have been removed
}

// marks is a Bloom filter of content hashes, with two bits for each. A chunk holds those hashes
// itself, so the filter rules out most updates of other spaces without a cache miss.
type marks uint32

const allMarks = ^marks(0)

func marksOf(content uint64) marks { return 1<<(content%32) | 1<<(content/32%32) }

// mayHave reports whether an update in the filter may have this content hash.
func (m marks) mayHave(content uint64) bool { return marksOf(content)&^m == 0 }

// covers reports whether s is a valid sum for the updates from which exact was computed.
func (s spaceSum) covers(exact spaceSum) bool {
	s.marks &= exact.marks
	return s == exact
}

// search returns the index at which the sum of a space is, or would be inserted.
func (s Sums) search(space string) (int, bool) {
	return slices.BinarySearchFunc(s, space, func(sum spaceSum, space string) int { return strings.Compare(sum.space, space) })
}

// only returns the sum of a space if it is the only one, which is the common case, and otherwise nil.
func (s Sums) only(space string) *spaceSum {
	if len(s) == 1 && s[0].space == space {
		return &s[0]
	}
	return nil
}

func (s *Sums) add(o *Hashed) {
	if sum := s.only(o.Update.Space); sum != nil {
		sum.hash, sum.count = sum.hash.Plus(o.Member), sum.count+1
		sum.marks |= marksOf(o.Content)
		return
	}
	s.include(spaceSum{o.Update.Space, o.Member, 1, marksOf(o.Content)})
}

// include adds the updates that another sum covers.
func (s *Sums) include(more spaceSum) {
	i, ok := s.search(more.space)
	if !ok {
		*s = slices.Insert(*s, i, more)
		return
	}
	sum := &(*s)[i]
	sum.hash, sum.count = sum.hash.Plus(more.hash), sum.count+more.count
	sum.marks |= more.marks
}

func (s *Sums) remove(o *Hashed) {
	if sum := s.only(o.Update.Space); sum != nil && sum.count > 1 {
		sum.hash, sum.count = sum.hash.Minus(o.Member), sum.count-1
	} else if i, ok := s.search(o.Update.Space); ok {
		sum := &(*s)[i]
		sum.hash = sum.hash.Minus(o.Member)
		sum.count--
		if sum.count == 0 {
			*s = slices.Delete(*s, i, i+1)
		}
	}
}

// Of returns the sum of a space.
func (s Sums) Of(space string) message.Hash {
	if i, ok := s.search(space); ok {
		return s[i].hash
	}
	return message.Hash{}
}

// sumsOf computes the sums of some entries.
func (all origins) sumsOf(entries []slot, h *Hasher) Sums {
	s := make(Sums, 0, 1)
	for _, en := range entries {
		s.add(new(h.HashEntry(all.entry(en, nil))))
	}
	return s
}

// A Segment is the part of one chunk that lies in a range of versions.
type Segment struct {
	Len  int           // the number of entries, in all spaces
	Hash message.Hash  // the sum of the entries in one space
	Last clock.Version // of the last entry
}

// Segments iterates over the updates in (from, through], with their sums in a space. For whole
// chunks it uses the stored sums, without visiting the updates.
func (l *Log) Segments(space string, from, through clock.Version, h *Hasher) iter.Seq[Segment] {
	sumOf := func(from, through clock.Version) (sum message.Hash) {
		for en := range l.ScanSpace(space, from, through) {
			sum = sum.Plus(h.HashEntry(en).Member)
		}
		return sum
	}
	return func(yield func(Segment) bool) {
		if l.chunks == nil {
			if l.countSingle(from) > l.countSingle(through) {
				yield(Segment{1, sumOf(from, through), l.single.Update.Version})
			}
			return
		}
		i, begin := l.chunks.above(from)
		last, end := l.chunks.above(through) // the first entry after the range
		for ; i < last || (i == last && begin < end); i, begin = i+1, 0 {
			c := &l.chunks.list[i]
			all := c.entries
			if i == last {
				all = all[:end]
			}
			s := Segment{len(all) - begin, c.sums.Of(space), c.last}
			if begin > 0 || i == last {
				s.Last = all[len(all)-1].stored.Version()
				s.Hash = sumOf(max(from, c.first-1), s.Last)
			}
			if !yield(s) {
				return
			}
		}
	}
}
