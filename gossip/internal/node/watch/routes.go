package watch

import (
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// routes holds the watches of one space by prefix. Finding the watches for a name takes one lookup
// for each prefix length in use, however many watches there are.
type routes struct {
	byPrefix map[string][]*watch        // no list is empty
	lengths  []prefixLength             // of the keys of byPrefix, in ascending order
	nameOf   func(*model.Update) string // set once a watch has had a prefix
}

// A prefixLength counts the prefixes that have one length.
type prefixLength struct{ length, count int }

func (r *routes) add(w *watch) {
	same := r.byPrefix[w.prefix]
	if len(same) == 0 {
		r.countLength(len(w.prefix), +1)
	}
	w.position = len(same)
	r.byPrefix[w.prefix] = append(same, w)
}

func (r *routes) remove(w *watch) {
	same := r.byPrefix[w.prefix]
	last := len(same) - 1
	if last == 0 {
		delete(r.byPrefix, w.prefix)
		r.countLength(len(w.prefix), -1)
		return
	}
	same[last].position = w.position
	same[w.position], same[last] = same[last], nil
	r.byPrefix[w.prefix] = same[:last]
}

// countLength adds delta to the number of prefixes with a length.
func (r *routes) countLength(length, delta int) {
	i, ok := slices.BinarySearchFunc(r.lengths, length, func(p prefixLength, length int) int { return p.length - length })
	if !ok {
		r.lengths = slices.Insert(r.lengths, i, prefixLength{length: length})
	}
	r.lengths[i].count += delta
	if r.lengths[i].count == 0 {
		r.lengths = slices.Delete(r.lengths, i, i+1)
	}
}

// matching iterates over the watches that need c.
func (r *routes) matching(c model.Change) iter.Seq[*watch] {
	return func(yield func(*watch) bool) {
		name := r.name(c)
		for _, p := range r.lengths {
			if p.length > len(name) {
				return
			}
			for _, w := range r.byPrefix[name[:p.length]] {
				if !yield(w) {
					return
				}
			}
		}
	}
}

// name returns the name that c changes, or "" if no watch needs to know it.
func (r *routes) name(c model.Change) string {
	switch {
	case r.nameOf == nil:
		return ""
	case c.New != nil:
		return r.nameOf(c.New)
	}
	return r.nameOf(c.Old)
}

// all iterates over all watches, in no particular order.
func (r *routes) all() iter.Seq[*watch] {
	return func(yield func(*watch) bool) {
		for _, same := range r.byPrefix {
			for _, w := range same {
				if !yield(w) {
					return
				}
			}
		}
	}
}
