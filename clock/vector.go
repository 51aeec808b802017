package clock

import (
	"iter"
	"slices"
	"strings"
)

// Entry is one component of a [Vector].
type Entry struct {
	Replica Replica // replica that the entry describes
	Version Version // highest version known from Replica
}

// Vector is a version vector: it maps each replica to the highest version known from it. Entries
// are sorted by [Replica.Compare]. An entry with version 0 is the same as no entry and is not
// stored.
//
// The zero value is an empty vector that is ready to use and is the size of a pointer. Copies of a
// Vector share their entries, so call [Vector.Clone] before modifying a copy. To save a Vector,
// encode it as JSON.
type Vector struct {
	list *[]Entry // sorted by replica, with nonzero versions; nil if empty
}

// Order is the result of comparing two vectors with [Vector.Compare].
type Order int

// Possible results of v.Compare(o).
const (
	Equal      Order = iota // v and o are the same
	Before                  // o covers everything in v, and more
	After                   // v covers everything in o, and more
	Concurrent              // each covers something that the other does not
)

// NewVector returns a vector with the given entries, which may be in any order. If a replica
// appears more than once, its highest version is used. NewVector takes ownership of the slice.
func NewVector(entries []Entry) Vector {
	if !slices.IsSortedFunc(entries, compareEntries) {
		slices.SortFunc(entries, compareEntries)
	}
	kept := entries[:0]
	for _, e := range entries {
		switch n := len(kept); {
		case e.Version == 0:
		case n > 0 && kept[n-1].Replica == e.Replica:
			kept[n-1].Version = max(kept[n-1].Version, e.Version)
		default:
			kept = append(kept, e)
		}
	}
	return vectorOf(kept)
}

// vectorOf returns a vector with the given sorted entries.
func vectorOf(entries []Entry) Vector {
	if len(entries) == 0 {
		return Vector{}
	}
	list := entries // copy, so that the empty case does not allocate
	return Vector{list: &list}
}

func (v Vector) entries() []Entry {
	if v.list == nil {
		return nil
	}
	return *v.list
}

// Len returns the number of entries in v.
func (v Vector) Len() int { return len(v.entries()) }

// At returns the i'th entry in replica order. It panics if i is out of range.
func (v Vector) At(i int) Entry { return v.entries()[i] }

// Version returns the version of r in v, or 0 if v has no entry for r.
func (v Vector) Version(r Replica) Version {
	if i, ok := v.search(r); ok {
		return v.entries()[i].Version
	}
	return 0
}

// Covers reports whether v includes d, that is, whether v's version for d.Replica is at least
// d.Version.
func (v Vector) Covers(d Dot) bool { return v.Version(d.Replica) >= d.Version }

// Set sets the version of r, even if that lowers it. A version of 0 removes the entry.
func (v *Vector) Set(r Replica, version Version) {
	i, ok := v.search(r)
	switch {
	case ok && version == 0:
		*v = vectorOf(slices.Delete(v.entries(), i, i+1))
	case ok:
		v.entries()[i].Version = version
	case version > 0:
		*v = vectorOf(slices.Insert(v.entries(), i, Entry{r, version}))
	}
}

// Merge sets v to the entrywise maximum of v and o.
func (v *Vector) Merge(o Vector) {
	mine, others := v.entries(), o.entries()
	missing := 0
	i := 0
	for _, e := range others {
		for i < len(mine) && mine[i].Replica.Compare(e.Replica) < 0 {
			i++
		}
		if i < len(mine) && mine[i].Replica == e.Replica {
			mine[i].Version = max(mine[i].Version, e.Version)
		} else {
			missing++
		}
	}
	if missing == 0 {
		return
	}
	all := make([]Entry, 0, len(mine)+missing)
	for _, e := range others {
		for len(mine) > 0 && mine[0].Replica.Compare(e.Replica) < 0 {
			all, mine = append(all, mine[0]), mine[1:]
		}
		if len(mine) > 0 && mine[0].Replica == e.Replica {
			e, mine = mine[0], mine[1:] // the first loop already raised its version
		}
		all = append(all, e)
	}
	*v = vectorOf(append(all, mine...))
}

// Compare reports whether v is equal to, before, after, or concurrent with o.
func (v Vector) Compare(o Vector) Order {
	mine, others := v.entries(), o.entries()
	less, more := false, false
	i, j := 0, 0
	for i < len(mine) || j < len(others) {
		c := 0
		switch {
		case i == len(mine):
			c = 1
		case j == len(others):
			c = -1
		default:
			c = mine[i].Replica.Compare(others[j].Replica)
		}
		switch {
		case c < 0:
			more = true
			i++
		case c > 0:
			less = true
			j++
		default:
			less = less || mine[i].Version < others[j].Version
			more = more || mine[i].Version > others[j].Version
			i++
			j++
		}
	}
	switch {
	case less && more:
		return Concurrent
	case less:
		return Before
	case more:
		return After
	default:
		return Equal
	}
}

// Clone returns a copy of v that can be modified independently.
func (v Vector) Clone() Vector { return vectorOf(slices.Clone(v.entries())) }

// All returns an iterator over the entries in replica order. The vector must not be modified during
// iteration.
func (v Vector) All() iter.Seq2[Replica, Version] {
	return func(yield func(Replica, Version) bool) {
		for _, e := range v.entries() {
			if !yield(e.Replica, e.Version) {
				return
			}
		}
	}
}

// String returns v in the form "{a/1:3 b/1:7}".
func (v Vector) String() string {
	var b strings.Builder
	b.WriteByte('{')
	for i, e := range v.entries() {
		if i > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(Dot(e).String())
	}
	b.WriteByte('}')
	return b.String()
}

func (v Vector) search(r Replica) (int, bool) {
	return slices.BinarySearchFunc(v.entries(), r, func(e Entry, r Replica) int { return e.Replica.Compare(r) })
}

func compareEntries(a, b Entry) int { return a.Replica.Compare(b.Replica) }
