package updates

import (
	"iter"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Entry is a retained update and the hash of its content when it was retained.
type Entry struct {
	Update  *model.Update
	Content uint64
}

// Log holds one replica's retained updates in version order. The zero value is empty. In a large
// cluster most logs have one update, which needs no allocation.
type Log struct {
	one  Entry   // the only update, or zero; unused if there are chunks
	many *chunks // nil if the log has had at most one update since it was last empty
}

// Len returns the number of retained updates.
func (l *Log) Len() int {
	if l.many != nil {
		return l.many.count
	}
	return l.countOne(0)
}

// countSingle is CountAfter for a log without chunks.
func (l *Log) countOne(version clock.Version) int {
	if u := l.one.Update; u != nil && (version == 0 || u.Version > version) {
		return 1
	}
	return 0
}

// Get returns the entry with this version.
func (l *Log) Get(version clock.Version) (Entry, bool) {
	if l.many != nil {
		if i, j, ok := l.many.find(version); ok {
			return l.many.list[i].entries[j], true
		}
	} else if u := l.one.Update; u != nil && u.Version == version {
		return l.one, true
	}
	return Entry{}, false
}

// Has reports whether a version is retained.
func (l *Log) Has(version clock.Version) bool {
	_, ok := l.Get(version)
	return ok
}

// Insert adds an update whose version is not retained.
func (l *Log) Insert(o Owned, h *Hasher) {
	switch {
	case l.many != nil:
	case l.one.Update == nil:
		l.one = o.Entry
		return
	default:
		l.many = new(chunks)
		l.many.insert(h.OfEntry(l.one))
		l.one = Entry{}
	}
	l.many.insert(o)
}

// Remove drops the update with this version and returns it.
func (l *Log) Remove(version clock.Version, h *Hasher) (Owned, bool) {
	if l.many == nil {
		en, ok := l.Get(version)
		if !ok {
			return Owned{}, false
		}
		l.one = Entry{}
		return h.OfEntry(en), true
	}
	o, ok := l.many.remove(version, h)
	if l.many.count == 0 {
		l.many = nil
	}
	return o, ok
}

// After iterates over the entries with a larger version, in order. The log
// must not change meanwhile.
func (l *Log) After(version clock.Version) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		if l.many == nil {
			if l.countOne(version) > 0 {
				yield(l.one)
			}
			return
		}
		i, j := l.many.above(version)
		for ; i < len(l.many.list); i, j = i+1, 0 {
			for _, e := range l.many.list[i].entries[j:] {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// Peek returns up to n updates with a larger version. prefix is nil, or the result of an earlier
// call with the same version, which Peek extends and never shortens.
func (l *Log) Peek(version clock.Version, n int, some []*model.Update) []*model.Update {
	if len(some) >= n {
		return some
	}
	if len(some) > 0 {
		version = some[len(some)-1].Version
	}
	for en := range l.After(version) {
		if some = append(some, en.Update); len(some) == n {
			break
		}
	}
	return some
}

// Next returns the first update with a larger version, or nil.
func (l *Log) Next(version clock.Version) *model.Update {
	if l.many != nil {
		if i, j := l.many.above(version); i < len(l.many.list) {
			return l.many.list[i].entries[j].Update
		}
	} else if l.countOne(version) > 0 {
		return l.one.Update
	}
	return nil
}

// CountAfter returns how many updates have a larger version. It takes O(log n + chunks).
func (l *Log) CountAfter(version clock.Version) int {
	if l.many != nil {
		return l.many.countAfter(version)
	}
	return l.countOne(version)
}

// Latest returns the last update, or nil.
func (l *Log) Latest() *model.Update {
	if l.many == nil {
		return l.one.Update
	}
	c := l.many.list[len(l.many.list)-1].entries
	return c[len(c)-1].Update
}
