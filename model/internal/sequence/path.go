package sequence

import (
	"encoding/binary"
	"errors"
	"math/bits"
	"slices"
	"sort"
	"strings"
)

// MaxRunLen is the maximum number of elements in a run. An element's offset fits in a byte.
const MaxRunLen = 256

// A path leads from the root of the tree to a run. Each level identifies a run by its author and
// the version of the update that inserted it. Every level but the last also names the element of
// that run under which the next level lies, and on which side:
//
//	author version [element side] author version [element side] … author version
//
// The encoding of each part is prefix-free and preserves order, so byte order is list order.

// Author identifies a writer. Writers that insert concurrently at the same position must have
// different Authors.
type Author [authorSize]byte

const authorSize = 6

// AuthorOf derives an Author from a well-distributed hash.
func AuthorOf(hash uint64) Author {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], hash)
	a := Author(b[:])
	a[0] = max(a[0], 1) // a 0 byte means "the same author as the previous level"
	return a
}

// The sides of an element. Its left descendants come before it.
const (
	left  byte = 0
	right byte = 1
)

// ErrInvalidPath is returned by Check.
var ErrInvalidPath = errors.New("sequence: invalid path")

// level is one level of a path.
type level struct {
	author Author
	begin  int // offset at which the encoded version begins
	end    int // offset at which it ends
}

// parseLevel parses the level at offset at, given the previous level's author. It returns false if
// the level is missing or malformed.
func parseLevel(path string, at int, before Author) (l level, ok bool) {
	switch {
	case at >= len(path):
		return l, false
	case path[at] == 0:
		l.author, l.begin = before, at+1
	case at+authorSize <= len(path):
		copy(l.author[:], path[at:])
		l.begin = at + authorSize
	default:
		return l, false
	}
	if l.begin >= len(path) || l.author == (Author{}) {
		return l, false
	}
	l.end = l.begin + numberSize(path[l.begin])
	return l, l.end <= len(path)
}

// parseLevels returns the levels of path.
func parseLevels(path string) []level {
	var all []level
	var l level
	for ok := true; ok && l.end < len(path); {
		at := l.end
		if at > 0 {
			at += 2
		}
		if l, ok = parseLevel(path, at, l.author); ok {
			all = append(all, l)
		}
	}
	return all
}

// Check returns ErrInvalidPath if path is malformed.
func Check(path string) error {
	var l level
	for at := 0; ; at = l.end + 2 {
		var ok bool
		if l, ok = parseLevel(path, at, l.author); !ok {
			return ErrInvalidPath
		}
		if l.end == len(path) {
			return nil
		}
		if l.end+2 > len(path) {
			return ErrInvalidPath
		}
		if side := path[l.end+1]; side != left && side != right {
			return ErrInvalidPath
		}
	}
}

// A level's number is the update's version. It is negated if later updates must sort before earlier
// ones. A number below 64 takes one byte, and a larger one starts with a byte that gives its
// length. A negative number is the bitwise complement of its absolute value's encoding.

func appendNumber(b []byte, n int64) []byte {
	if n < 0 {
		begin := len(b)
		b = appendNumber(b, -n)
		for i := range b[begin:] {
			b[begin+i] ^= 0xff
		}
		return b
	}
	if n < 64 {
		return append(b, 0x80+byte(n))
	}
	size := (bits.Len64(uint64(n)) + 7) / 8
	var all [8]byte
	binary.BigEndian.PutUint64(all[:], uint64(n))
	return append(append(b, 0xc0+byte(size)), all[8-size:]...)
}

// numberSize returns the encoded length of a number, given its first byte.
func numberSize(first byte) int {
	if first < 0x80 {
		first ^= 0xff
	}
	if first < 0xc0 {
		return 1
	}
	return 1 + int(first-0xc0)
}

// decodeNumber returns the absolute value of the number encoded in b.
func decodeNumber(b string) uint64 {
	var flip byte
	if b[0] < 0x80 {
		flip = 0xff
	}
	if first := b[0] ^ flip; first < 0xc0 {
		return uint64(first - 0x80)
	}
	var n uint64
	for _, c := range []byte(b[1:]) {
		n = n<<8 | uint64(c^flip)
	}
	return n
}

// Position identifies an element by its run's path and its offset in that run. The zero value
// identifies no element.
type Position struct {
	Path    string
	Element int
}

// boundary is a point between elements: just before a position, or just after it.
type boundary struct {
	pos   Position
	after bool
}

// firstAfter returns the offset of the first element after c in the run with the given path, or
// MaxRunLen if there is none.
func (c boundary) firstAfter(path string) int {
	n := min(len(path), len(c.pos.Path))
	switch order := strings.Compare(path[:n], c.pos.Path[:n]); {
	case order < 0:
		return MaxRunLen
	case order > 0:
		return 0
	case len(path) == len(c.pos.Path):
		if c.after {
			return c.pos.Element + 1
		}
		return c.pos.Element
	case len(path) < len(c.pos.Path): // c lies under an element of the run
		if c.pos.Path[n+1] == left {
			return int(c.pos.Path[n])
		}
		return int(c.pos.Path[n]) + 1
	}
	if on := int(path[n]); on < c.pos.Element || (on == c.pos.Element && path[n+1] == left) {
		return MaxRunLen
	}
	return 0
}

// less reports whether p comes before o. Neither may be zero.
func (p Position) less(o Position) bool { return boundary{pos: o}.firstAfter(p.Path) > p.Element }

// IsBetween reports whether p lies strictly between two positions. A zero position is unbounded.
func (p Position) IsBetween(after, before Position) bool {
	return (after == Position{} || after.less(p)) && (before == Position{} || p.less(before))
}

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
