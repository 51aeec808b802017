package model

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// Cursor is a position between two elements of a [List] or [Text]. Unlike an index, it keeps its
// place when elements are inserted or removed around it. Elements inserted exactly at the cursor
// come after it. The zero value is the start of the sequence.
//
// A Cursor means the same on every node and stays valid even if its neighbors are removed. It can
// be compared with ==, stored, and sent to other nodes. To insert at a cursor, pass the result of
// [List.Index] or [Text.Index] to Insert on the same handle. A node that has neither resolved the
// cursor nor seen the removal of the element before it may insert on either side of the cursor.
type Cursor struct{ after sequence.Position }

var errCursor = errors.New("model: invalid cursor: the text was not produced by Cursor.MarshalText")

// MarshalText implements [encoding.TextMarshaler]. The text is URL-safe base64, typically 10
// characters or more. It is empty for the zero Cursor.
func (c Cursor) MarshalText() ([]byte, error) {
	if c == (Cursor{}) {
		return nil, nil
	}
	return base64.RawURLEncoding.AppendEncode(nil, append([]byte(c.after.Path), byte(c.after.Element))), nil
}

// UnmarshalText implements [encoding.TextUnmarshaler]. It returns an error if text is not a valid
// cursor in the format of [Cursor.MarshalText].
func (c *Cursor) UnmarshalText(text []byte) error {
	b, err := base64.RawURLEncoding.AppendDecode(nil, text)
	switch {
	case err != nil:
		return errCursor
	case len(b) == 0:
		*c = Cursor{}
		return nil
	}
	path := string(b[:len(b)-1])
	if sequence.Check(path) != nil {
		return errCursor
	}
	c.after = sequence.Position{Path: path, Element: int(b[len(b)-1])}
	return nil
}

// cursor returns the cursor before index at, which is clamped to the sequence.
func (r *runStore) cursor(name string, at int) (c Cursor) {
	r.view(name, func(list sequence.List[runData]) { c.after = list.Position(min(at, list.Len()) - 1) })
	return c
}

// index returns the number of elements before c.
func (r *runStore) index(name string, c Cursor) (n int) {
	r.view(name, func(list sequence.List[runData]) {
		n = list.CountThrough(c.after)
		if list.Position(n-1) != c.after {
			r.removedAnchors.add(name, c.after)
		}
	})
	return n
}

// lastAnchor returns the last position between two neighbors that a cursor may follow, or after if
// this node knows of none.
//
// A cursor is anchored to the element before it, and keeps that position when the element is removed.
// An insert comes after the cursor only if it comes after that position. Collection leaves no record
// of removed elements, so a node relies on its memory: the removals that it has applied, and the
// cursors that it has resolved. That memory only guides the choice of a path, and never affects reads.
func (e edit) lastAnchor(after, before sequence.Position) sequence.Position {
	if e.seq != nil {
		after = e.seq.gaps.Last(after, before)
	}
	return e.runs.removedAnchors.last(e.name, after, before)
}

// maxAnchors is the number of positions in an anchorCache.
const maxAnchors = 64

// anchorCache holds recent positions of removed elements that sequenceState.gaps may lack: those of
// resolved cursors, and the last one of a sequence that was freed. Concurrent readers add to it, so each
// change replaces the whole list.
type anchorCache struct {
	recent atomic.Pointer[[]anchor] // oldest first
}

// anchor is a position in the named sequence.
type anchor struct {
	name string
	pos  sequence.Position
}

// add makes p the most recent position, unless it is zero.
func (c *anchorCache) add(name string, p sequence.Position) {
	if p == (sequence.Position{}) {
		return
	}
	added := anchor{strings.Clone(name), p}
	for {
		old := c.recent.Load()
		var all []anchor
		if old != nil {
			all = slices.DeleteFunc(slices.Clone(*old), func(a anchor) bool { return a == added })
		}
		all = append(all[max(0, len(all)+1-maxAnchors):], added)
		if c.recent.CompareAndSwap(old, &all) {
			return
		}
	}
}

// last returns the last position between two neighbors, or after if there is none.
func (c *anchorCache) last(name string, after, before sequence.Position) sequence.Position {
	recent := c.recent.Load()
	if recent == nil {
		return after
	}
	for _, a := range *recent {
		if a.name == name && a.pos.IsBetween(after, before) {
			after = a.pos
		}
	}
	return after
}
