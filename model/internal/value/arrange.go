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
type arranger struct{ b []byte }

// encodedEntry is a map entry: the encoding of its key, and that of its key and value together.
type pair struct{ key, all []byte }

func (e pair) compare(o pair) int {
	if isText(e.key[0]) && isText(o.key[0]) {
		return cmp.Or(strings.Compare(nameOf(e.key), nameOf(o.key)), bytes.Compare(e.all, o.all))
	}
	return cmp.Or(bytes.Compare(e.key, o.key), bytes.Compare(e.all, o.all))
}

// value sorts the maps in the value at pos, and returns the value's end offset. Struct fields keep
// their order, and so does a value of unknown shape, for which s is nil.
func (a arranger) value(at int, s *shape) int {
	h, ok := headOf(a.b[at:])
	if !ok {
		return len(a.b)
	}
	at += h.size + h.data
	var (
		entries []pair
		next    *shape // shape of the value at pos
		begin   = at
		key     int // offset of the current entry's key
		value   int // offset of the current entry's value
		sorts   = h.isMap && s != nil && (s.kind == reflect.Map && !s.sorted || s.kind == reflect.Interface)
	)
	for i := range h.values {
		if s != nil && s.kind == reflect.Interface {
			next = s
		} else if s != nil {
			next = s.part(h, i, next)
		}
		from := at
		at = a.value(at, next)
		switch {
		case !h.isMap:
		case i%2 == 0:
			key, value = from, at
			if s != nil && s.kind == reflect.Struct {
				next = s.names[nameOf(a.b[from:at])]
			}
		case sorts:
			entries = append(entries, pair{a.b[key:value], a.b[key:at]})
		}
	}
	if !slices.IsSortedFunc(entries, pair.compare) {
		slices.SortFunc(entries, pair.compare)
		sorted := make([]byte, 0, at-begin)
		for _, e := range entries {
			sorted = append(sorted, e.all...)
		}
		copy(a.b[begin:], sorted)
	}
	return at
}
