// Package vector implements an immutable version vector whose copies share memory.
package vector

import (
	"iter"
	"slices"
	"sort"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A Vector is an immutable list of digest entries, sorted by replica. It is a tree, and vectors
// that are derived from each other share most of their nodes. Changing an entry, or finding a
// difference between two such vectors, therefore takes O(log n).
//
// The zero value is empty. Entries, Version, and Without also accept nil.
type Vector struct {
	leaf  []message.DigestEntry // the entries of a leaf
	parts []*Vector             // the children of an inner node; none is empty
	first clock.Replica         // the replica of the first entry
	size  int                   // the number of entries
}

// fanout is the initial number of entries or children of a node. A node splits when it has more
// than twice as many.
const fanout = 16

// empty is shared by all callers of Of, which is safe because vectors are immutable.
var empty Vector

// Of returns the vector with these entries, which must be sorted. It keeps the slice.
func Of(entries []message.DigestEntry) *Vector {
	if len(entries) == 0 {
		return &empty
	}
	var one [1]*Vector // most digests are short
	return rootOf(appendLeaves(one[:0], entries))
}

// split iterates over the pieces of a list that each fit in one node.
func split[T any](all []T) iter.Seq[[]T] {
	size := fanout
	if len(all) <= 2*fanout {
		size = 2 * fanout
	}
	return slices.Chunk(all, size)
}

// appendLeaves appends the leaves that hold the entries.
func appendLeaves(all []*Vector, entries []message.DigestEntry) []*Vector {
	for leaf := range split(entries) {
		all = append(all, &Vector{leaf: leaf, first: leaf[0].Replica, size: len(leaf)})
	}
	return all
}

// appendParents appends the parent nodes that hold others.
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

// rootOf builds a tree above nodes of equal height.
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

// Entries returns all entries. The caller must not modify the slice.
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

// partOf returns the index of the child in which a replica belongs.
func (v *Vector) partOf(id clock.Replica) int {
	return sort.Search(len(v.parts)-1, func(i int) bool { return v.parts[i+1].first.Compare(id) > 0 })
}

// From iterates over the entries, starting at a replica.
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

// Version returns the version of a replica, or 0 if it has no entry.
func (v *Vector) Version(id clock.Replica) clock.Version {
	if v == nil {
		return 0
	}
	for len(v.parts) > 0 {
		v = v.parts[v.partOf(id)]
	}
	return VersionIn(v.leaf, id)
}

// IsHeld reports whether the entry of a replica is marked as held.
func (v *Vector) IsHeld(id clock.Replica) bool {
	for d := range v.From(id) {
		return d.Replica == id && d.Held
	}
	return false
}

// With returns a copy of v with the sorted entries of diff in place of its own. A zero entry
// removes its replica.
func (v *Vector) With(diff []message.DigestEntry) *Vector {
	if len(diff) == 0 {
		return v
	}
	return rootOf(v.appendWith(nil, diff))
}

// Without returns a copy of v without a replica. If v is nil, so is the result.
func (v *Vector) Without(id clock.Replica) *Vector {
	if v == nil {
		return nil
	}
	return v.With([]message.DigestEntry{{Replica: id}})
}

// appendWith applies diff to v, and appends the resulting nodes, of which there may be none or
// several.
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

// A cursor is the unvisited rest of a vector.
type cursor struct {
	leaf []message.DigestEntry // the next entries
	rest []*Vector             // a stack of the nodes after them
}

// next returns the node on top of the stack, or nil.
func (c cursor) next() *Vector {
	if len(c.rest) == 0 {
		return nil
	}
	return c.rest[len(c.rest)-1]
}

// open replaces the next node with its entries or children.
func (c cursor) open() cursor {
	v := c.next()
	c.leaf, c.rest = v.leaf, append(c.rest[:len(c.rest)-1], v.parts...)
	slices.Reverse(c.rest[len(c.rest)-len(v.parts):])
	return c
}

// align advances two cursors until each is at an entry or at its end. It skips the nodes that they
// share.
func align(a, b cursor) (cursor, cursor) {
	for {
		v, w := a.next(), b.next()
		switch inA, inB := len(a.leaf) == 0 && v != nil, len(b.leaf) == 0 && w != nil; {
		case inA && inB && v == w:
			a.rest, b.rest = skipShared(a.rest, b.rest)
		case inA && (!inB || v.size >= w.size):
			a = a.open()
		case inB:
			b = b.open()
		default:
			return a, b
		}
	}
}

// skipShared pops the nodes that two stacks have in common at their tops. Two versions of a vector
// share all but a few children of each node, so this loop does most of the work of comparing them.
func skipShared(a, b []*Vector) (restA, restB []*Vector) {
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return a, b
}

// Differences iterates over the pairs of entries in which two vectors differ. If a vector has no
// entry for the replica, its element of the pair is a zero entry.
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

// Equal reports whether two vectors have the same versions. It ignores Held.
func Equal(v, w *Vector) bool {
	for d, e := range Differences(v, w) {
		if d.Version != e.Version {
			return false
		}
	}
	return true
}

// Diff returns the entries of now that differ from before, with a zero entry for each removed
// replica.
func Diff(before, now *Vector) []message.DigestEntry {
	var diff []message.DigestEntry
	for _, d := range Differences(before, now) {
		diff = append(diff, d)
	}
	return diff
}

// Changed is like [Diff], but leaves out removed replicas.
func Changed(before, now *Vector) []message.DigestEntry {
	return slices.DeleteFunc(Diff(before, now), IsZero)
}

// VersionIn returns the version of a replica in a sorted digest, or 0 if it has no entry.
func VersionIn(digest []message.DigestEntry, id clock.Replica) clock.Version {
	i, ok := slices.BinarySearchFunc(digest, id, func(d message.DigestEntry, r clock.Replica) int { return d.Replica.Compare(r) })
	if !ok {
		return 0
	}
	return digest[i].Version
}

// IsZero reports whether d is a zero entry: one that names a replica, but has no version and is not
// held.
func IsZero(d message.DigestEntry) bool { return d.Version == 0 && !d.Held }

// Compact returns a digest without its zero entries.
func Compact(entries []message.DigestEntry) []message.DigestEntry {
	if !slices.ContainsFunc(entries, IsZero) {
		return entries
	}
	return slices.DeleteFunc(slices.Clone(entries), IsZero)
}

// Patch merges the entries of diff into a sorted digest. If diff is empty, it returns before
// itself.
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
