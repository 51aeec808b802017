package model

import (
	"encoding/base64"
	"errors"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// Cursor is a position between two elements of a [List] or [Text]. Unlike an index, it keeps its
// place when elements are inserted or removed around it. Elements inserted exactly at the cursor
// come after it. The zero value is the start of the sequence.
//
// A Cursor means the same on every node and stays valid even if its neighbors are removed. It can
// be compared with ==, stored, and sent to other nodes.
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
