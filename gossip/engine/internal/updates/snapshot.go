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

// add appends the entries of c from index j on.
func (s *Snapshot) add(c *chunk, j int) {
	c.shared = true
	s.parts = append(s.parts, c.entries[j:])
}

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
