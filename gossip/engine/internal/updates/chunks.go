package updates

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// ChunkLen is the largest number of entries in a chunk, which bounds how many an insertion or
// removal moves. With the runtime's 8-byte header, 255 entries fill the 4 KiB size class. One more
// would take almost a fifth more memory.
const ChunkLen = 255

// chunks holds updates in version order. Finding, removing, or inserting a version takes O(log n)
// and a bounded move. Appending takes O(1), and iterating over k updates O(log n + k).
type chunks struct {
	list    []chunk // none empty; versions ascend within and across
	count   int
	origins origins

	lastDependent clock.Version // the highest version ever inserted that depends on another replica
}

// A chunk holds consecutive entries of a log. It keeps copies of their first and last versions,
// because reading an update usually misses the cache.
type chunk struct {
	entries     []slot
	sums        Sums
	first, last clock.Version
	shared      bool // a Snapshot may refer to the entries, so they can only be appended to
}

// newChunk returns a chunk with the given capacity and one entry.
func newChunk(o *Hashed, s slot, capacity int) chunk {
	c := chunk{entries: append(make([]slot, 0, capacity), s), first: o.Update.Version, last: o.Update.Version}
	c.sums.add(o)
	return c
}

// unshare must be called before entries are moved or overwritten.
func (c *chunk) unshare() {
	if c.shared {
		c.entries, c.shared = slices.Clone(c.entries), false
	}
}

// chunkOf returns the index of the first chunk that ends at or after version.
func (l *chunks) chunkOf(version clock.Version) int {
	i, end := 0, len(l.list)
	if end > 0 && l.list[0].last >= version { // a fast path for the oldest updates
		return 0
	}
	for i < end {
		if mid := i + (end-i)/2; l.list[mid].last < version {
			i = mid + 1
		} else {
			end = mid
		}
	}
	return i
}

// find returns where version is, or would be inserted: chunk i, entry j.
func (l *chunks) find(version clock.Version) (i, j int, ok bool) {
	i = l.chunkOf(version)
	if version == 0 || i == len(l.list) {
		return i, 0, false
	}
	j, ok = l.list[i].search(version)
	return i, j, ok
}

// locate returns where u itself is: chunk i, entry j. It compares addresses, outward from where the
// version is expected, and so reads no other update.
func (l *chunks) locate(u *model.Update) (i, j int, ok bool) {
	i = l.chunkOf(u.Version)
	if i == len(l.list) || u.Version < l.list[i].first {
		return 0, 0, false
	}
	c := &l.list[i]
	n := len(c.entries)
	guess := int(float64(n-1) * float64(u.Version-c.first) / float64(max(c.last-c.first, 1)))
	for up, down := guess, guess-1; up < n || down >= 0; up, down = up+1, down-1 {
		if up < n && c.entries[up].stored.Backs(u) {
			return i, up, true
		}
		if down >= 0 && c.entries[down].stored.Backs(u) {
			return i, down, true
		}
	}
	return 0, 0, false
}

// interpolationSteps is how many times search interpolates before it bisects.
const interpolationSteps = 3

// search returns the index at which version is in the chunk, or would be inserted. The version
// must not exceed the chunk's last. Versions are spread fairly evenly, so it starts with
// interpolation search.
func (c *chunk) search(version clock.Version) (int, bool) {
	low, high := c.first, c.last
	switch {
	case low >= version:
		return 0, low == version
	case high == version:
		return len(c.entries) - 1, true
	}
	i, j := 1, len(c.entries)-1 // low is the version at i-1, and high the one at j
	for try := 0; i < j; try++ {
		mid := i + (j-i)/2
		if try < interpolationSteps {
			mid = i - 1 + int(float64(j-i+1)*float64(version-low)/float64(high-low))
			mid = max(i, min(mid, j-1))
		}
		switch v := c.entries[mid].stored.Version(); {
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
func (l *chunks) insert(o *Hashed, h *Hasher) {
	s := l.slotOf(o)
	version := o.Update.Version
	l.count++
	if dependsOnOthers(o.Update) {
		l.lastDependent = max(l.lastDependent, version)
	}
	if len(l.list) == 0 {
		l.list = []chunk{newChunk(o, s, 4)}
		return
	}
	if c := &l.list[len(l.list)-1]; c.last < version {
		if len(c.entries) == ChunkLen { // a replica that has filled one chunk is likely to fill another
			l.list = append(l.list, newChunk(o, s, ChunkLen))
			return
		}
		c.entries, c.last = append(c.entries, s), version
		c.sums.add(o)
		return
	}
	i, j, _ := l.find(version)
	l.list[i].unshare()
	if len(l.list[i].entries) == ChunkLen {
		l.split(i, h)
		if j > ChunkLen/2 {
			i, j = i+1, j-ChunkLen/2
		}
	}
	c := &l.list[i]
	c.entries = slices.Insert(c.entries, j, s)
	c.first, c.last = min(c.first, version), max(c.last, version)
	c.sums.add(o)
}

// split moves the second half of chunk i, which is full and not shared, to a new chunk.
func (l *chunks) split(i int, h *Hasher) {
	c := &l.list[i]
	half := chunk{entries: slices.Clone(c.entries[ChunkLen/2:]), first: c.entries[ChunkLen/2].stored.Version(), last: c.last}
	for _, en := range half.entries {
		o := h.HashEntry(l.origins.entry(en, nil))
		c.sums.remove(&o)
		half.sums.add(&o)
	}
	clear(c.entries[ChunkLen/2:])
	c.entries, c.last = c.entries[:ChunkLen/2], c.entries[ChunkLen/2-1].stored.Version()
	l.list = slices.Insert(l.list, i+1, half)
}

// at returns entry j of chunk i.
func (l *chunks) at(i, j int) Entry { return l.origins.entry(l.list[i].entries[j], nil) }

// removeAt drops entry j of chunk i, whose update is u, and returns it.
func (l *chunks) removeAt(i, j int, u *model.Update, h *Hasher) Hashed {
	c := &l.list[i]
	o := h.HashEntry(Entry{u, c.entries[j].content})
	l.count--
	if len(c.entries) == 1 {
		l.list = Shrink(slices.Delete(l.list, i, i+1))
		return o
	}
	c.unshare()
	c.entries = Shrink(without(c.entries, j))
	c.sums.remove(&o)
	switch j {
	case 0:
		c.first = c.entries[0].stored.Version()
	case len(c.entries):
		c.last = c.entries[j-1].stored.Version()
	}
	if len(c.entries) < ChunkLen/2 { // otherwise neither pair is small enough
		l.merge(i)
		l.merge(i - 1)
	}
	return o
}

// without removes entry j in place, by moving the shorter side. Superseded updates are usually the
// oldest.
func without(c []slot, j int) []slot {
	if j >= len(c)/2 {
		return slices.Delete(c, j, j+1)
	}
	copy(c[1:j+1], c[:j])
	c[0] = slot{}
	return c[1:]
}

// merge joins chunk i and the next one if together they fill at most half a chunk.
func (l *chunks) merge(i int) {
	if i >= 0 && i+1 < len(l.list) && len(l.list[i].entries)+len(l.list[i+1].entries) <= ChunkLen/2 {
		c, next := &l.list[i], &l.list[i+1]
		c.entries, c.last = append(c.entries, next.entries...), next.last
		for _, sum := range next.sums {
			c.sums.include(sum)
		}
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
		j++
		if j == len(l.list[i].entries) {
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

// nextHole returns the lowest version above the given one that is not retained. It reads no
// updates in chunks that have no holes.
func (l *chunks) nextHole(version clock.Version) clock.Version {
	for i, j := l.above(version); i < len(l.list); i, j = i+1, 0 {
		c := &l.list[i]
		rest := c.entries[j:]
		if c.last-version == clock.Version(len(rest)) {
			version = c.last
			continue
		}
		for _, en := range rest {
			if en.stored.Version() != version+1 {
				break
			}
			version++
		}
		break
	}
	return version + 1
}
