package value

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// mapSorter sorts the entries of encoded maps in place, so that equal maps have equal bytes. String
// keys sort by their text, and other keys by their encoding.
type mapSorter struct{ b []byte }

// encodedEntry is a map entry: the encoding of its key, and that of its key and value together.
type encodedEntry struct{ key, all []byte }

func (e encodedEntry) compare(o encodedEntry) int {
	if isStringOrBinary(e.key[0]) && isStringOrBinary(o.key[0]) {
		return cmp.Or(strings.Compare(stringValue(e.key), stringValue(o.key)), bytes.Compare(e.all, o.all))
	}
	return cmp.Or(bytes.Compare(e.key, o.key), bytes.Compare(e.all, o.all))
}

// value sorts the maps in the value at pos, and returns the value's end offset. Struct fields keep
// their order, and so does a value of unknown shape, for which s is nil.
func (a mapSorter) value(pos int, s *shape) int {
	h, ok := parseHeader(a.b[pos:])
	if !ok {
		return len(a.b)
	}
	pos += h.size + h.data
	var (
		entries []encodedEntry
		next    *shape // shape of the value at pos
		begin   = pos
		key     int // offset of the current entry's key
		value   int // offset of the current entry's value
		sorts   = h.isMap && s != nil && (s.kind == reflect.Map && !s.sorted || s.kind == reflect.Interface)
	)
	for i := range h.values {
		if s != nil && s.kind == reflect.Interface {
			next = s
		} else if s != nil {
			next = s.childShape(h, i, next)
		}
		from := pos
		pos = a.value(pos, next)
		switch {
		case !h.isMap:
		case i%2 == 0:
			key, value = from, pos
			if s != nil && s.kind == reflect.Struct {
				next = s.names[stringValue(a.b[from:pos])]
			}
		case sorts:
			entries = append(entries, encodedEntry{a.b[key:value], a.b[key:pos]})
		}
	}
	if !slices.IsSortedFunc(entries, encodedEntry.compare) {
		slices.SortFunc(entries, encodedEntry.compare)
		sorted := make([]byte, 0, pos-begin)
		for _, e := range entries {
			sorted = append(sorted, e.all...)
		}
		copy(a.b[begin:], sorted)
	}
	return pos
}
