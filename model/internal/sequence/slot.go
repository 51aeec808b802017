package sequence

import (
	"slices"
	"sort"
	"strings"
)

// Slot is a location at which one author can insert between two neighbors. Each of the author's
// updates gets its own path there, and the paths of successive updates are adjacent.
type Slot struct {
	prefix   string // the path without its final version
	Backward bool   // later updates sort before earlier ones
}

// Path returns the path for the author's update with the given version, which is at least 1.
func (s Slot) Path(version uint64) string {
	n := int64(version)
	if s.Backward {
		n = -n
	}
	return string(appendNumber([]byte(s.prefix), n))
}

// Len returns the length in bytes of the slot's paths, not counting the version that ends them.
func (s Slot) Len() int { return len(s.prefix) }

// Between returns the slot in which author inserts between two neighbors, either of which may be
// zero. version is the version of the author's next update.
//
// One author's inserts stay together, whether typed forward or backward: a new run becomes a
// sibling or a child of the more recent neighbor that the author wrote. Between the elements of
// other authors, it becomes a child on a side that has no descendants yet, as in Fugue. But if
// there is room beside an ancestor that the author wrote, it goes there, so that paths do not grow
// when two authors take turns appending.
func Between(after, before Position, author Author, version uint64) Slot {
	lefts, rights := parseLevels(after.Path), parseLevels(before.Path)
	ownLeft, ownRight := versionBy(after.Path, lefts, author), versionBy(before.Path, rights, author)
	var siblings []Slot
	add := func(of string, levels []level, before bool) {
		for _, l := range levels {
			if l.author == author {
				siblings = append(siblings, Slot{of[:l.begin], before})
			}
		}
	}
	switch {
	case ownLeft > ownRight:
		add(after.Path, lefts[len(lefts)-1:], false)
	case ownRight > 0:
		add(before.Path, rights[len(rights)-1:], true)
	default:
		shared := sharedLevels(after.Path, lefts, before.Path)
		add(after.Path, lefts[shared:], false)
		add(before.Path, rights[shared:], true)
	}
	if i := slices.IndexFunc(siblings, func(s Slot) bool { return s.fits(after, before, version) }); i >= 0 {
		return siblings[i]
	}
	switch {
	case after == (Position{}) && before == (Position{}):
		return Slot{prefix: string(author[:])}
	case after == (Position{}), isDescendant(before, after, right), ownRight > ownLeft && !isDescendant(after, before, left):
		return childSlot(before, rights, left, author)
	case ownRight > 0 && after.Path == before.Path && version > ownRight+1:
		// A later update of the author may have added the right neighbor to this run. Others who have
		// not seen it yet insert on the right side of the left neighbor, and would come between.
		return childSlot(before, rights, left, author)
	}
	return childSlot(after, lefts, right, author)
}

// Shorten returns a slot between the same neighbors that is as close to the root as possible, or s
// if it finds no shorter one. It tries each ancestor of a neighbor: next to the ancestor if that is
// the author's own run, and otherwise at the end of the run that faces the other neighbor.
//
// Unlike the result of [Between], the slot need not stay together with the author's earlier
// inserts: a concurrent insert between the same neighbors may come between them.
func (s Slot) Shorten(after, before Position, author Author, version uint64) Slot {
	lefts, rights := parseLevels(after.Path), parseLevels(before.Path)
	shared := sharedLevels(after.Path, lefts, before.Path)
	try := func(path string, levels []level, element int, side byte) {
		for i := shared; i < len(levels) && levels[i].begin < s.Len(); i++ {
			l := levels[i]
			other := Slot{path[:l.begin], side == left}
			if l.author != author || !other.fits(after, before, version) {
				other = childSlot(Position{path[:l.end], element}, levels[:i+1], side, author)
			}
			if other.Len() < s.Len() && other.fits(after, before, version) {
				s = other
			}
		}
	}
	try(after.Path, lefts, MaxRunLen-1, right)
	try(before.Path, rights, 0, left)
	return s
}

// fits reports whether the slot's path for version lies between two neighbors.
func (s Slot) fits(after, before Position, version uint64) bool {
	return Position{Path: s.Path(version)}.IsBetween(after, before)
}

// sharedLevels returns the number of levels that path has in common with other. No sibling of those
// levels lies between the two paths.
func sharedLevels(path string, levels []level, other string) int {
	return sort.Search(len(levels), func(i int) bool { return !strings.HasPrefix(other, path[:levels[i].end]) })
}

// versionBy returns the version of the run at path if author inserted it, and 0 otherwise.
func versionBy(path string, levels []level, author Author) uint64 {
	if len(levels) == 0 || levels[len(levels)-1].author != author {
		return 0
	}
	return decodeNumber(path[levels[len(levels)-1].begin:])
}

// isDescendant reports whether p lies under the given side of parent.
func isDescendant(p, parent Position, side byte) bool {
	n := len(parent.Path)
	return n > 0 && len(p.Path) > n && p.Path[:n] == parent.Path && int(p.Path[n]) == parent.Element && p.Path[n+1] == side
}

// childSlot returns author's slot under the given side of parent.
func childSlot(parent Position, levels []level, side byte, author Author) Slot {
	if len(levels) == 0 {
		return Slot{}
	}
	b := append([]byte(parent.Path), byte(parent.Element), side)
	if levels[len(levels)-1].author == author {
		return Slot{prefix: string(append(b, 0))}
	}
	return Slot{prefix: string(append(b, author[:]...))}
}
