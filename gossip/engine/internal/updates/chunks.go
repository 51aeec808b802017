package updates

import (
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// ChunkLen is the largest number of entries in a chunk, which bounds how many an insertion or
// removal moves. With the runtime's 8-byte header, 255 entries fill the 4 KiB size class. One more
// would take almost a fifth more memory.
const ChunkLen = 255

// chunks holds updates in version order. Finding, removing, or inserting a version takes O(log n)
// and a bounded move. Appending takes O(1), and iterating over k updates O(log n + k).
type chunks struct {
	list  []chunk // none empty; versions ascend within and across
	count int
}

// A chunk holds consecutive entries of a log.
type chunk struct {
	entries []Entry
	sums    Sums
}

// last returns the version of the last entry.
func (c *chunk) last() clock.Version { return c.entries[len(c.entries)-1].Update.Version }

// find returns where version is, or would be inserted: chunk i, entry j.
func (l *chunks) find(version clock.Version) (i, j int, ok bool) {
	end := len(l.list)
	if version == 0 {
		return 0, 0, false
	}
	if end > 0 { // a fast path for the oldest update
		if first := l.list[0].entries[0].Update.Version; first >= version {
			return 0, 0, first == version
		}
	}
	for i < end { // find the first chunk that ends at or after version, trying chunk 0 first
		mid := i + (end-i)/2
		if i == 0 && end == len(l.list) {
			mid = 0
		}
		if l.list[mid].last() < version {
			i = mid + 1
		} else {
			end = mid
		}
	}
	if i == len(l.list) {
		return i, 0, false
	}
	j, ok = searchChunk(l.list[i].entries, version)
	return i, j, ok
}

// interpolationSteps is how many times searchChunk interpolates before it bisects.
const interpolationSteps = 3

// searchChunk returns the index at which version is in a chunk, or would be inserted. The version
// must not exceed the chunk's last. Versions are spread fairly evenly, so it starts with
// interpolation search.
func searchChunk(c []Entry, version clock.Version) (int, bool) {
	low, high := c[0].Update.Version, c[len(c)-1].Update.Version
	switch {
	case low >= version:
		return 0, low == version
	case high == version:
		return len(c) - 1, true
	}
	i, j := 1, len(c)-1 // low is the version at i-1, and high the one at j
	for try := 0; i < j; try++ {
		mid := i + (j-i)/2
		if try < interpolationSteps {
			mid = min(i-1+int((version-low)*clock.Version(j-i+1)/(high-low)&(ChunkLen-1)), j-1)
			mid = max(mid, i)
		}
		switch v := c[mid].Update.Version; {
		case v < version:
			i, low = mid+1, v
		case v > version:
			j, high = mid, v
		default:
			return mid, true
		}
	}
	return i, false
}

// insert adds an update whose version is not retained.
func (l *chunks) insert(o Hashed) {
	e := o.Entry
	l.count++
	if len(l.list) == 0 {
		l.list = []chunk{{append(make([]Entry, 0, 4), e), Sums{{e.Update.Space, o.Member}}}}
		return
	}
	last := &l.list[len(l.list)-1]
	if last.last() < e.Update.Version {
		if len(last.entries) == ChunkLen { // a replica that has filled one chunk is likely to fill another
			l.list = append(l.list, chunk{append(make([]Entry, 0, ChunkLen), e), Sums{{e.Update.Space, o.Member}}})
			return
		}
		last.entries = append(last.entries, e)
		last.sums.add(o)
		return
	}
	i, j, _ := l.find(e.Update.Version)
	if c := &l.list[i]; len(c.entries) == ChunkLen {
		half := slices.Clone(c.entries[ChunkLen/2:])
		clear(c.entries[ChunkLen/2:])
		c.entries, c.sums = c.entries[:ChunkLen/2], nil
		l.list = slices.Insert(l.list, i+1, chunk{entries: half})
		if j > ChunkLen/2 {
			i, j = i+1, j-ChunkLen/2
		}
	}
	c := &l.list[i]
	c.entries = slices.Insert(c.entries, j, e)
	c.sums.add(o)
}

// remove drops the update with this version and returns it.
func (l *chunks) remove(version clock.Version, h *Hasher) (Hashed, bool) {
	i, j, ok := l.find(version)
	if !ok {
		return Hashed{}, false
	}
	c := &l.list[i]
	o := h.HashEntry(c.entries[j])
	l.count--
	c.entries = Shrink(without(c.entries, j))
	c.sums.remove(o)
	if len(c.entries) == 0 {
		l.list = Shrink(slices.Delete(l.list, i, i+1))
	} else {
		l.merge(i)
		l.merge(i - 1)
	}
	return o, true
}

// without removes entry j in place, by moving the shorter side. Superseded updates are usually the
// oldest.
func without(c []Entry, j int) []Entry {
	if j >= len(c)/2 {
		return slices.Delete(c, j, j+1)
	}
	copy(c[1:j+1], c[:j])
	c[0] = Entry{}
	return c[1:]
}

// merge joins chunk i and the next one if together they fill at most half a chunk.
func (l *chunks) merge(i int) {
	if i >= 0 && i+1 < len(l.list) && len(l.list[i].entries)+len(l.list[i+1].entries) <= ChunkLen/2 {
		l.list[i] = chunk{entries: append(l.list[i].entries, l.list[i+1].entries...)}
		l.list = Shrink(slices.Delete(l.list, i+1, i+2))
	}
}

// Shrink returns s, or a smaller copy if s uses less than a quarter of its capacity.
func Shrink[S ~[]E, E any](s S) S {
	if cap(s) <= 8 || len(s) >= cap(s)/4 {
		return s
	}
	return append(make(S, 0, 2*len(s)), s...)
}

// above returns where the first entry with a larger version is: chunk i, entry j.
func (l *chunks) above(version clock.Version) (i, j int) {
	i, j, ok := l.find(version)
	if ok {
		if j++; j == len(l.list[i].entries) {
			i, j = i+1, 0
		}
	}
	return i, j
}

// countAfter returns how many updates have a larger version. It takes O(log n + chunks).
func (l *chunks) countAfter(version clock.Version) int {
	i, n := l.above(version)
	n = -n
	for _, c := range l.list[i:] {
		n += len(c.entries)
	}
	return n
}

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
