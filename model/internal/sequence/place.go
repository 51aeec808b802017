package sequence

import (
	"encoding/binary"
	"errors"
	"math/bits"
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
		if l.end+2 > len(path) || path[l.end+1] != left && path[l.end+1] != right {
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
	if on := int(path[n]); on < c.pos.Element || on == c.pos.Element && path[n+1] == left {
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
