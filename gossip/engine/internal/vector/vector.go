// Package vector implements an immutable version vector whose copies share memory.
package vector

import (
	"iter"
	"slices"
	"sort"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Vector is what a node knows, as digests say it: entries that ascend by replica. It never changes.
// It is a tree, and vectors that are made from each other share most of their parts. So it costs O(log replicas)
// for each entry to make one with some other entries, and to compare the two. The zero value is empty, and
// nil has no entries either.
type Vector struct {
	leaf  []message.DigestEntry // its entries, or …
	parts []*Vector             // … the vectors that it is made of; none is empty
	first clock.Replica         // of all entries
	size  int                   // entries in all
}

// fanout is how many entries or parts a vector has at first; at most it has twice as many.
const fanout = 16

// Of returns the vector with these entries, in replica order. It keeps the slice.
func Of(entries []message.DigestEntry) *Vector {
	var one [1]*Vector // most digests are short
	return rootOf(appendLeaves(one[:0], entries))
}

// split iterates over a list: whole, or in pieces if it is too long for one vector.
func split[T any](all []T) iter.Seq[[]T] {
	size := fanout
	if len(all) <= 2*fanout {
		size = 2 * fanout
	}
	return slices.Chunk(all, size)
}

// appendLeaves appends as many vectors as it takes to hold entries.
func appendLeaves(all []*Vector, entries []message.DigestEntry) []*Vector {
	for leaf := range split(entries) {
		all = append(all, &Vector{leaf: leaf, first: leaf[0].Replica, size: len(leaf)})
	}
	return all
}

// appendParents appends as many vectors as it takes to hold others.
func appendParents(all, others []*Vector) []*Vector {
	for parts := range split(others) {
		v := &Vector{parts: slices.Clone(parts), first: parts[0].first} // a shared array would keep old parts alive
		for _, part := range parts {
			v.size += part.size
		}
		all = append(all, v)
	}
	return all
}

// rootOf returns the one vector that is made of some.
func rootOf(all []*Vector) *Vector {
	for len(all) > 1 {
		all = appendParents(nil, all)
	}
	if len(all) == 0 {
		return new(Vector)
	}
	return all[0]
}

// Len returns the number of entries.
func (v *Vector) Len() int { return v.size }

// Entries returns all entries: O(replicas), unless these are few. The slice must not be changed.
func (v *Vector) Entries() []message.DigestEntry {
	switch {
	case v == nil:
		return nil
	case len(v.parts) == 0:
		return v.leaf
	}
	return v.appendTo(make([]message.DigestEntry, 0, v.size))
}

func (v *Vector) appendTo(all []message.DigestEntry) []message.DigestEntry {
	for _, part := range v.parts {
		all = part.appendTo(all)
	}
	return append(all, v.leaf...)
}

// partOf returns which of the parts a replica belongs to.
func (v *Vector) partOf(id clock.Replica) int {
	return sort.Search(len(v.parts)-1, func(i int) bool { return v.parts[i+1].first.Compare(id) > 0 })
}

// From returns an iterator over the entries from a replica on.
func (v *Vector) From(id clock.Replica) iter.Seq[message.DigestEntry] {
	return func(yield func(message.DigestEntry) bool) { v.walk(id, yield) }
}

func (v *Vector) walk(from clock.Replica, yield func(message.DigestEntry) bool) bool {
	for _, part := range v.parts[v.partOf(from):] {
		if !part.walk(from, yield) {
			return false
		}
	}
	for _, d := range v.leaf {
		if d.Replica.Compare(from) >= 0 && !yield(d) {
			return false
		}
	}
	return true
}

// Version returns the version of a replica, 0 when it has none.
func (v *Vector) Version(id clock.Replica) clock.Version {
	if v == nil {
		return 0
	}
	for len(v.parts) > 0 {
		v = v.parts[v.partOf(id)]
	}
	return VersionIn(v.leaf, id)
}

// With returns the vector with other entries in place of its own, in replica order. One that says nothing
// takes its replica out.
func (v *Vector) With(diff []message.DigestEntry) *Vector {
	if len(diff) == 0 {
		return v
	}
	return rootOf(v.appendWith(nil, diff))
}

// Without returns the vector without a replica; nil stays nil.
func (v *Vector) Without(id clock.Replica) *Vector {
	if v == nil {
		return nil
	}
	return v.With([]message.DigestEntry{{Entry: clock.Entry{Replica: id}}})
}

// appendWith appends what becomes of the vector with other entries: none, one or several of its height.
func (v *Vector) appendWith(all []*Vector, diff []message.DigestEntry) []*Vector {
	if len(v.parts) == 0 {
		return appendLeaves(all, Compact(Patch(v.leaf, diff)))
	}
	parts, done := make([]*Vector, 0, len(v.parts)+1), 0
	for len(diff) > 0 {
		i, n := max(done, v.partOf(diff[0].Replica)), len(diff)
		if i+1 < len(v.parts) {
			n = sort.Search(len(diff), func(j int) bool { return diff[j].Replica.Compare(v.parts[i+1].first) >= 0 })
		}
		parts = v.parts[i].appendWith(append(parts, v.parts[done:i]...), diff[:n])
		diff, done = diff[n:], i+1
	}
	return appendParents(all, append(parts, v.parts[done:]...))
}

// cursor is what is left of a vector that is gone through.
type cursor struct {
	leaf []message.DigestEntry // come first
	rest []*Vector             // follow, the last one first
}

// next returns the vector that follows the leaf, nil if none does.
func (c cursor) next() *Vector {
	if len(c.rest) == 0 {
		return nil
	}
	return c.rest[len(c.rest)-1]
}

// skip returns the cursor after the next vector.
func (c cursor) skip() cursor { return cursor{rest: c.rest[:len(c.rest)-1]} }

// open returns the cursor at the entries or parts of the next vector.
func (c cursor) open() cursor {
	v := c.next()
	c = c.skip()
	c.leaf, c.rest = v.leaf, append(c.rest, v.parts...)
	slices.Reverse(c.rest[len(c.rest)-len(v.parts):])
	return c
}

// align moves two cursors on until each is at an entry or at its end. It skips the parts that they share.
func align(a, b cursor) (cursor, cursor) {
	for {
		v, w := a.next(), b.next()
		switch inA, inB := len(a.leaf) == 0 && v != nil, len(b.leaf) == 0 && w != nil; {
		case inA && inB && v == w:
			a, b = a.skip(), b.skip()
		case inA && (!inB || v.size >= w.size):
			a = a.open()
		case inB:
			b = b.open()
		default:
			return a, b
		}
	}
}

// Differences iterates over the replicas that two vectors have otherwise: each with its entries in both,
// of which one says nothing where its vector has none.
func Differences(v, w *Vector) iter.Seq2[message.DigestEntry, message.DigestEntry] {
	return func(yield func(message.DigestEntry, message.DigestEntry) bool) {
		if v == w {
			return
		}
		var room [2][4 * fanout]*Vector
		a, b := cursor{rest: append(room[0][:0], v)}, cursor{rest: append(room[1][:0], w)}
		for {
			if len(a.leaf) == 0 || len(b.leaf) == 0 {
				a, b = align(a, b)
			}
			c := 0
			switch {
			case len(a.leaf) == 0 && len(b.leaf) == 0:
				return
			case len(a.leaf) == 0:
				c = 1
			case len(b.leaf) == 0:
				c = -1
			default:
				c = a.leaf[0].Replica.Compare(b.leaf[0].Replica)
			}
			var d, e message.DigestEntry
			if c <= 0 {
				d, a.leaf = a.leaf[0], a.leaf[1:]
				e.Replica = d.Replica
			}
			if c >= 0 {
				e, b.leaf = b.leaf[0], b.leaf[1:]
				d.Replica = e.Replica
			}
			if d != e && !yield(d, e) {
				return
			}
		}
	}
}

// Equal reports whether two vectors say the same, whatever is held.
func Equal(v, w *Vector) bool {
	for d, e := range Differences(v, w) {
		if d.Version != e.Version {
			return false
		}
	}
	return true
}

// Diff returns the entries that now has otherwise than before. Those that only before has say nothing.
func Diff(before, now *Vector) []message.DigestEntry {
	var diff []message.DigestEntry
	for _, d := range Differences(before, now) {
		diff = append(diff, d)
	}
	return diff
}

// Changed returns the entries of now that are not in before.
func Changed(before, now *Vector) []message.DigestEntry {
	return slices.DeleteFunc(Diff(before, now), IsZero)
}

// VersionIn returns the version of a replica in a digest, 0 when it has none.
func VersionIn(digest []message.DigestEntry, id clock.Replica) clock.Version {
	i, ok := slices.BinarySearchFunc(digest, id, func(d message.DigestEntry, r clock.Replica) int { return d.Replica.Compare(r) })
	if !ok {
		return 0
	}
	return digest[i].Version
}

// IsZero reports whether an entry says nothing.
func IsZero(d message.DigestEntry) bool { return d.Version == 0 && !d.Held }

// Compact returns a digest that does not name what its sender knows nothing of.
func Compact(entries []message.DigestEntry) []message.DigestEntry {
	if !slices.ContainsFunc(entries, IsZero) {
		return entries
	}
	return slices.DeleteFunc(slices.Clone(entries), IsZero)
}

// Patch returns before with the entries of diff put in. It shares before when
// there is nothing to put.
func Patch(before, diff []message.DigestEntry) []message.DigestEntry {
	if len(diff) == 0 {
		return before
	}
	all := make([]message.DigestEntry, 0, len(before)+len(diff))
	i := 0
	for _, d := range diff {
		for i < len(before) && before[i].Replica.Compare(d.Replica) < 0 {
			all = append(all, before[i])
			i++
		}
		if i < len(before) && before[i].Replica == d.Replica {
			i++
		}
		all = append(all, d)
	}
	return append(all, before[i:]...)
}
