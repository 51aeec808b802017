package engine

import (
	"iter"
	"slices"
	"sort"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// vector is what a node knows, as digests say it: entries that ascend by replica. It never changes.
// It is a tree, and vectors that are made from each other share most of their parts. So it costs O(log replicas)
// for each entry to make one with some other entries, and to compare the two. The zero value is empty, and
// nil has no entries either.
type vector struct {
	leaf  []DigestEntry // its entries, or …
	parts []*vector     // … the vectors that it is made of; none is empty
	first clock.Replica // of all entries
	size  int           // entries in all
}

// partSize is how many entries or parts a vector has at first; at most it has twice as many.
const partSize = 16

// vectorOf returns the vector with these entries, in replica order. It keeps the slice.
func vectorOf(entries []DigestEntry) *vector {
	var one [1]*vector // most digests are short
	return rootOf(appendLeaves(one[:0], entries))
}

// pieces iterates over a list: whole, or in pieces if it is too long for one vector.
func pieces[T any](all []T) iter.Seq[[]T] {
	size := partSize
	if len(all) <= 2*partSize {
		size = 2 * partSize
	}
	return slices.Chunk(all, size)
}

// appendLeaves appends as many vectors as it takes to hold entries.
func appendLeaves(all []*vector, entries []DigestEntry) []*vector {
	for leaf := range pieces(entries) {
		all = append(all, &vector{leaf: leaf, first: leaf[0].Replica, size: len(leaf)})
	}
	return all
}

// appendParents appends as many vectors as it takes to hold others.
func appendParents(all, others []*vector) []*vector {
	for parts := range pieces(others) {
		v := &vector{parts: slices.Clone(parts), first: parts[0].first} // a shared array would keep old parts alive
		for _, part := range parts {
			v.size += part.size
		}
		all = append(all, v)
	}
	return all
}

// rootOf returns the one vector that is made of some.
func rootOf(all []*vector) *vector {
	for len(all) > 1 {
		all = appendParents(nil, all)
	}
	if len(all) == 0 {
		return new(vector)
	}
	return all[0]
}

// entries returns all entries: O(replicas), unless these are few. The slice must not be changed.
func (v *vector) entries() []DigestEntry {
	switch {
	case v == nil:
		return nil
	case len(v.parts) == 0:
		return v.leaf
	}
	return v.appendTo(make([]DigestEntry, 0, v.size))
}

func (v *vector) appendTo(all []DigestEntry) []DigestEntry {
	for _, part := range v.parts {
		all = part.appendTo(all)
	}
	return append(all, v.leaf...)
}

// place returns which of the parts a replica belongs to.
func (v *vector) place(id clock.Replica) int {
	return sort.Search(len(v.parts)-1, func(i int) bool { return v.parts[i+1].first.Compare(id) > 0 })
}

// from returns an iterator over the entries from a replica on.
func (v *vector) from(id clock.Replica) iter.Seq[DigestEntry] {
	return func(yield func(DigestEntry) bool) { v.walk(id, yield) }
}

func (v *vector) walk(from clock.Replica, yield func(DigestEntry) bool) bool {
	for _, part := range v.parts[v.place(from):] {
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

// version returns the version of a replica, 0 when it has none.
func (v *vector) version(id clock.Replica) clock.Version {
	if v == nil {
		return 0
	}
	for len(v.parts) > 0 {
		v = v.parts[v.place(id)]
	}
	return versionOf(v.leaf, id)
}

// with returns the vector with other entries in place of its own, in replica order. One that says nothing
// takes its replica out.
func (v *vector) with(diff []DigestEntry) *vector {
	if len(diff) == 0 {
		return v
	}
	return rootOf(v.appendWith(nil, diff))
}

// lacking returns the vector without a replica; nil stays nil.
func (v *vector) lacking(id clock.Replica) *vector {
	if v == nil {
		return nil
	}
	return v.with([]DigestEntry{{Entry: clock.Entry{Replica: id}}})
}

// appendWith appends what becomes of the vector with other entries: none, one or several of its height.
func (v *vector) appendWith(all []*vector, diff []DigestEntry) []*vector {
	if len(v.parts) == 0 {
		return appendLeaves(all, without(patched(v.leaf, diff)))
	}
	parts, done := make([]*vector, 0, len(v.parts)+1), 0
	for len(diff) > 0 {
		i, n := max(done, v.place(diff[0].Replica)), len(diff)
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
	leaf []DigestEntry // come first
	rest []*vector     // follow, the last one first
}

// next returns the vector that follows the leaf, nil if none does.
func (c cursor) next() *vector {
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

// differences iterates over the replicas that two vectors have otherwise: each with its entries in both,
// of which one says nothing where its vector has none.
func differences(v, w *vector) iter.Seq2[DigestEntry, DigestEntry] {
	return func(yield func(DigestEntry, DigestEntry) bool) {
		if v == w {
			return
		}
		var room [2][4 * partSize]*vector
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
			var d, e DigestEntry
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
