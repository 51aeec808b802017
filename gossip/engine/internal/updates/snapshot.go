package updates

import (
	"iter"
	"sort"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Snapshot holds entries of a log in version order, as they were at one time. It shares memory
// with the log, which copies a chunk before changing it. It may be read while the log changes, also
// from another goroutine.
type Snapshot struct {
	parts   [][]slot // none empty
	origins origins
}

// Snapshot returns the entries with a larger version. It takes O(log n + chunks).
func (l *Log) Snapshot(version clock.Version) (s Snapshot) {
	if l.chunks == nil {
		if l.countSingle(version) > 0 {
			s.parts = [][]slot{{{l.single.Update.Stored(), l.single.Content}}}
		}
		return s
	}
	s.origins = l.chunks.origins
	for i, j := l.chunks.above(version); i < len(l.chunks.list); i, j = i+1, 0 {
		s.add(&l.chunks.list[i], j)
	}
	return s
}

// SnapshotOf returns the entries of the chunks that have updates in a space. Those chunks may have
// updates in other spaces too. It takes O(chunks).
func (l *Log) SnapshotOf(space string) (s Snapshot) {
	if l.chunks == nil {
		if u := l.single.Update; u != nil && u.Space == space {
			s.parts = [][]slot{{{l.single.Update.Stored(), l.single.Content}}}
		}
		return s
	}

	// Growing the slice would allocate several times its final size.
	count := 0
	for i := range l.chunks.list {
		if _, ok := l.chunks.list[i].sums.search(space); ok {
			count++
		}
	}
	s.parts = make([][]slot, 0, count)

	s.origins = l.chunks.origins
	for i := range l.chunks.list {
		c := &l.chunks.list[i]
		if _, ok := c.sums.search(space); ok {
			s.add(c, 0)
		}
	}
	return s
}

// add appends the entries of c from index j on.
func (s *Snapshot) add(c *chunk, j int) {
	c.shared = true
	s.parts = append(s.parts, c.entries[j:])
}

// NeedsTimeOrder reports whether an update of a space has a context, or depends on another replica.
func (s Snapshot) NeedsTimeOrder(space string) bool {
	for _, part := range s.parts {
		for _, en := range part {
			u := en.stored.Update() // nil for a packed update, which has neither
			if u != nil && (u.Context.Len() > 0 || dependsOnOthers(u)) && u.Space == space {
				return true
			}
		}
	}
	return false
}

// TakeChunk removes the first chunk from s, which must not be empty, and appends its updates in a space to all.
// They may be lent by the pool. Copies of s become invalid.
func (s *Snapshot) TakeChunk(all []*model.Update, space string, pool *Pool) []*model.Update {
	for _, en := range s.parts[0] {
		if u := s.origins.entry(en, pool).Update; u.Space == space {
			all = append(all, u)
		} else {
			pool.Return(u)
		}
	}
	s.parts[0] = nil
	s.parts = s.parts[1:]
	return all
}

// IsEmpty reports whether s has no entries.
func (s Snapshot) IsEmpty() bool { return len(s.parts) == 0 }

// Next returns the first update with a larger version, or nil.
func (s Snapshot) Next(version clock.Version) *model.Update {
	for en := range s.After(version) {
		return en.Update
	}
	return nil
}

// After iterates over the entries with a larger version, in order.
func (s Snapshot) After(version clock.Version) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		i := sort.Search(len(s.parts), func(i int) bool { return s.parts[i][len(s.parts[i])-1].stored.Version() > version })
		for n, part := range s.parts[i:] {
			if n == 0 {
				part = part[sort.Search(len(part), func(j int) bool { return part[j].stored.Version() > version }):]
			}
			for _, en := range part {
				if !yield(s.origins.entry(en, nil)) {
					return
				}
			}
		}
	}
}
