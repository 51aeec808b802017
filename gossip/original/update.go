package original

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// illegal is the name that the original refuses for keys, rows, events and sources.
const illegal = "__proto__"

var errNoUpdate = errors.New("original: an update must have the form [change, timestamp, source]")

// update is an update of the original: a change, and which one of its source it is.
type update struct {
	line   []byte // all of it as JSON, without a line's end: also what may follow the source
	change json.RawMessage
	time   float64 // milliseconds since 1970; each source's are ascending
	source string
}

// receive reads an update that a peer has sent. It owns what it returns.
func receive(line []byte) (update, error) {
	var compact bytes.Buffer
	compact.Grow(len(line))
	if err := json.Compact(&compact, line); err != nil {
		return update{}, fmt.Errorf("original: %w", err)
	}
	return parse(unescape(compact.Bytes()))
}

// parse reads an update without spaces. What it returns refers to the line.
func parse(line []byte) (update, error) {
	if !json.Valid(line) {
		return update{}, errNoUpdate
	}
	parts := elements(line)
	if len(parts) < 3 || parts[2][0] != '"' {
		return update{}, errNoUpdate
	}
	time, err := strconv.ParseFloat(string(parts[1]), 64)
	source := text(parts[2])
	if err != nil || source == illegal {
		return update{}, errNoUpdate
	}
	return update{line, parts[0], time, source}, nil
}

// elements returns what is in an array, nil for anything else. It is valid JSON without spaces.
func elements(array []byte) []json.RawMessage {
	if len(array) == 0 || array[0] != '[' {
		return nil
	}
	return split(array)
}

// split returns the elements of an array, or the alternating keys and values of an object. The JSON
// must be valid and compact.
func split(array []byte) []json.RawMessage {
	if len(array) <= len("[]") {
		return nil
	}
	all := make([]json.RawMessage, 0, 3)
	begin, depth := 1, 0
	for i := 1; i < len(array); i++ {
		switch c := array[i]; {
		case c == '"':
			for i++; array[i] != '"'; i++ {
				if array[i] == '\\' {
					i++
				}
			}
		case depth == 0 && (c == ',' || c == ':' || c == ']' || c == '}'):
			all = append(all, array[begin:i])
			begin = i + 1
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		}
	}
	return all
}

// newUpdate makes an update of a change that JSON can express.
func newUpdate(change any, time float64, source string) (update, error) {
	b, err := encode(change)
	if err != nil {
		return update{}, fmt.Errorf("original: %w", err)
	}
	line, err := encode([]any{json.RawMessage(b), time, source})
	if err != nil {
		return update{}, fmt.Errorf("original: %w", err)
	}
	return update{line: line, change: b, time: time, source: source}, nil
}

// encode is json.Marshal, but leaves <, > and & as they are.
func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), nil
}

func isNull(b []byte) bool { return string(b) == "null" }

// named takes a change apart that is a list, and begins with a name. A name that is a number, true,
// false or null is the text of that, as it is in JavaScript.
func named(change json.RawMessage) (name string, rest []json.RawMessage, err error) {
	parts := elements(change)
	if len(parts) == 0 {
		return "", nil, fmt.Errorf("original: a change must have the form [name, …], got %.80s", change)
	}
	switch parts[0][0] {
	case '"':
		name = text(parts[0])
	case '[', '{':
		return "", nil, fmt.Errorf("original: %.80s is not a valid name", parts[0])
	default:
		name = string(parts[0])
	}
	if name == illegal {
		return "", nil, fmt.Errorf("original: the name %q is not allowed", name)
	}
	return name, parts[1:], nil
}

// entry is an update of the original as a model holds it.
type entry struct {
	update  *model.Update // its value is the line
	name    string        // what it is about
	time    float64
	source  string
	columns []string // that it sets, sorted; nil: it replaces all that is older
	repeats bool     // the model already had a copy when this one was applied
}

// compare orders updates as the original's Doc does: by timestamps, then by sources. Copies of
// one, which several nodes wrote, are ordered by their dots.
func (e *entry) compare(o *entry) int {
	if c := compareOrigins(e.time, e.source, o.time, o.source); c != 0 {
		return c
	}
	return e.update.Dot.Compare(o.update.Dot)
}

func compareOrigins(time float64, source string, otherTime float64, otherSource string) int {
	return cmp.Or(cmp.Compare(time, otherTime), compareStrings(source, otherSource))
}

// isCopy reports whether two entries are the same update, which two nodes received from peers.
func (e *entry) isCopy(o *entry) bool { return e.time == o.time && e.source == o.source }

// supersedes reports whether nothing of o shows beside e.
//
// A copy does not supersede another copy, because that could break the order of a source's updates. If
// a node's copy were dropped, other nodes could get its next update of that source before they have any
// copy.
func (e *entry) supersedes(o *entry) bool {
	if e.isCopy(o) || e.compare(o) <= 0 {
		return false
	}
	if e.columns == nil {
		return true
	}
	return o.columns != nil && !slices.ContainsFunc(o.columns, func(c string) bool {
		_, ok := slices.BinarySearch(e.columns, c)
		return !ok
	})
}

// compareStrings orders strings as JavaScript does: by their units in UTF-16.
func compareStrings(a, b string) int {
	if a == b {
		return 0
	}
	return slices.Compare(units(a), units(b))
}
