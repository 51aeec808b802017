package updates

import (
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A SpaceSnapshot is like a [Snapshot], but gives only the updates of one space. It skips the chunks
// that have none, and in the other chunks, it reads few updates of other spaces.
type SpaceSnapshot struct {
	parts   []spacePart
	space   string
	origins origins
	origin  int // the index of the space in origins, or -1
}

// A spacePart is a chunk that has updates in the space, and may have others.
type spacePart struct {
	entries []slot
	count   int32 // of the updates in the space
	marks   marks // of those updates
}

// SnapshotOf returns the updates in a space. It takes O(chunks). The log should have at most limit
// such updates, which only sizes the result.
func (l *Log) SnapshotOf(space string, limit int) SpaceSnapshot {
	s := SpaceSnapshot{space: space}
	if l.chunks == nil {
		if u := l.single.Update; u != nil && u.Space == space {
			s.parts = []spacePart{{[]slot{{u.Stored(), l.single.Content}}, 1, allMarks}}
		}
		return s
	}

	for i := range l.chunks.list {
		c := &l.chunks.list[i]
		j, ok := c.sums.search(space)
		if !ok {
			continue
		}
		if s.parts == nil { // growing the slice would allocate several times its final size
			s.parts = make([]spacePart, 0, min(len(l.chunks.list)-i, max(limit, 1)))
		}
		c.shared = true
		s.parts = append(s.parts, spacePart{c.entries, c.sums[j].count, c.sums[j].marks})
	}

	if !s.IsEmpty() {
		s.origins = l.chunks.origins
		s.origin = slices.IndexFunc(s.origins, func(o origin) bool { return o.space == space })
	}
	return s
}

// IsEmpty reports whether s has no chunks.
func (s *SpaceSnapshot) IsEmpty() bool { return len(s.parts) == 0 }

// TakeChunk removes the first chunk from s, which must not be empty, and appends its updates to all.
// They may be lent by the pool. Copies of s become invalid.
func (s *SpaceSnapshot) TakeChunk(all []*model.Update, pool *Pool) []*model.Update {
	all = s.appendPart(all, s.parts[0], pool)
	s.parts[0] = spacePart{}
	s.parts = s.parts[1:]
	return all
}

// All iterates over the updates, in version order.
func (s *SpaceSnapshot) All() iter.Seq[*model.Update] {
	return func(yield func(*model.Update) bool) {
		var chunk []*model.Update
		for _, part := range s.parts {
			chunk = s.appendPart(chunk[:0], part, nil)
			for _, u := range chunk {
				if !yield(u) {
					return
				}
			}
		}
	}
}

// appendPart appends the updates of a part to all.
func (s *SpaceSnapshot) appendPart(all []*model.Update, part spacePart, pool *Pool) []*model.Update {
	found := s.appendMarked(all, part.entries, part.marks, pool)
	if len(found)-len(all) < int(part.count) { // a content hash may be damaged, and so have other marks
		return s.appendMarked(all, part.entries, allMarks, pool)
	}
	return found
}

// appendMarked appends the entries that are in the space, and pass the filter, to all.
func (s *SpaceSnapshot) appendMarked(all []*model.Update, entries []slot, wanted marks, pool *Pool) []*model.Update {
	for _, en := range entries {
		if wanted.mayHave(en.content) && s.isInSpace(en.stored) {
			all = append(all, s.origins.entry(en, pool).Update)
		}
	}
	return all
}

// isInSpace reports whether [origins.entry] would return an update in the space, without unpacking it.
func (s *SpaceSnapshot) isInSpace(stored *model.Stored) bool {
	switch {
	case !stored.IsPacked():
		return stored.Update().Space == s.space
	case s.origin == 0: // this origin also gets the damaged records
		return s.origins.indexOf(stored) == 0
	default:
		return s.origin > 0 && stored.Origin() == s.origins[s.origin].hash
	}
}
