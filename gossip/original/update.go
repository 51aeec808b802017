package original

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// illegalName is the name that the npm module rejects for keys, rows, events, and sources.
const illegalName = "__proto__"

var errInvalidUpdate = errors.New("original: an update must have the form [change, timestamp, source]")

// update is an update of the JavaScript protocol: a change, identified by its timestamp and source.
type update struct {
	line   []byte // the whole JSON array, including any elements after the source
	change json.RawMessage
	time   float64 // milliseconds since the Unix epoch; increases within a source
	source string
}

// parsePeerLine parses an update that a peer has sent. The result does not alias line.
func parsePeerLine(line []byte) (update, error) {
	if !json.Valid(line) {
		return update{}, errors.New("original: the line is not JSON")
	}
	return parse(unescape(compact(line)))
}

// compact returns a copy of valid JSON without the spaces between its tokens. It replaces
// json.Compact and jsontext.Value.Compact, which allocate five times the size of their input.
func compact(text []byte) []byte {
	result := make([]byte, 0, len(text))
	inString, isEscaped := false, false
	for _, c := range text {
		switch {
		case isEscaped:
			isEscaped = false
		case inString && c == '\\':
			isEscaped = true
		case c == '"':
			inString = !inString
		case !inString && c <= ' ':
			continue
		}
		result = append(result, c)
	}
	return result
}

// parse parses an update in compact JSON. The result aliases line.
func parse(line []byte) (update, error) {
	if !json.Valid(line) {
		return update{}, errInvalidUpdate
	}
	parts := elements(line)
	change := parts.next()
	timestamp := parts.next()
	quoted := parts.next()
	if quoted == nil || quoted[0] != '"' {
		return update{}, errInvalidUpdate
	}
	time, ok := parseNumber(timestamp)
	source := unquote(quoted)
	if !ok || source == illegalName {
		return update{}, errInvalidUpdate
	}
	return update{line, change, time, source}, nil
}

// newUpdate encodes change as JSON, and returns an update that contains it.
func newUpdate(change any, time float64, source string) (update, error) {
	b, err := encode(change)
	if err != nil {
		return update{}, fmt.Errorf("original: %w", err)
	}
	return newRawUpdate(b, time, source)
}

// newRawUpdate is like newUpdate for a change that is already compact JSON. It copies the change
// only once.
func newRawUpdate(change json.RawMessage, time float64, source string) (update, error) {
	origin, err := encode([]any{time, source})
	if err != nil {
		return update{}, fmt.Errorf("original: %w", err)
	}
	line := slices.Concat([]byte("["), change, []byte(","), origin[1:])
	if !json.Valid(line) {
		return update{}, errors.New("original: the value is nested too deeply")
	}
	return update{line: line, change: change, time: time, source: source}, nil
}

// splitChange splits a change into its first element, a name, and the remaining elements. As in
// JavaScript, a name that is a number, true, false, or null is converted to a string.
func splitChange(change json.RawMessage) (name string, rest list, err error) {
	rest = elements(change)
	first := rest.next()
	if first == nil {
		return "", nil, fmt.Errorf("original: a change must have the form [name, …], got %.80s", change)
	}
	switch first[0] {
	case '"':
		name = unquote(first)
	case '[', '{':
		return "", nil, fmt.Errorf("original: %.80s is not a valid name", first)
	default:
		name = string(first)
	}
	if name == illegalName {
		return "", nil, fmt.Errorf("original: the name %q is not allowed", name)
	}
	return name, rest, nil
}

// An entry is a decoded update that a document retains.
type entry struct {
	update    *model.Update // its value is the update's line
	name      string        // the key, row, or event
	time      float64
	source    string
	columns   []string // the columns that it sets, sorted; nil if it replaces the whole value
	duplicate bool     // the model already had a copy when this one was applied
}

// compare orders updates as the npm module crdt does: by timestamp, then by source. Copies of one
// update, which different nodes wrote, are ordered by their dots.
func (e *entry) compare(o *entry) int {
	if c := cmp.Or(cmp.Compare(e.time, o.time), compareStrings(e.source, o.source)); c != 0 {
		return c
	}
	return e.update.Dot.Compare(o.update.Dot)
}

// isCopy reports whether two entries are the same update, which two nodes received from peers.
func (e *entry) isCopy(o *entry) bool { return e.time == o.time && e.source == o.source }

// supersedes reports whether e is later than o and overwrites all of it.
func (e *entry) supersedes(o *entry) bool {
	if !e.follows(o) {
		return false
	}
	if e.columns == nil {
		return true
	}
	return o.columns != nil && !slices.ContainsFunc(o.columns, e.lacks)
}

// follows reports whether e is later than o, and not a copy of it.
//
// A copy does not supersede another copy, because that could break the order of a source's updates. If
// a node's copy were dropped, other nodes could get its next update of that source before they have any
// copy.
func (e *entry) follows(o *entry) bool { return !e.isCopy(o) && e.compare(o) > 0 }

// covers reports whether e overwrites all columns of a change, given as a [scope] returns them.
func (e *entry) covers(columns json.RawMessage) bool {
	if e.columns == nil {
		return true
	}
	for key := range members(columns) {
		if e.lacks(unquote(key)) {
			return false
		}
	}
	return columns != nil
}

// lacks reports whether a column is missing from e.columns.
func (e *entry) lacks(column string) bool {
	_, ok := slices.BinarySearch(e.columns, column)
	return !ok
}
