package value

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"
)

// sortMaps sorts the entries of the maps in b, the encoding of a value with shape s.
func sortMaps(b []byte, s *shape) {
	if !s.has.unordered {
		return
	}
	if s.has.multiValue {
		// The entries can be found only if each method wrote one value. In an interface, sorting would
		// also move struct fields, which released nodes leave in place for these types.
		if values, _ := (&scanner{b: b}).all(nil); values != 1 || s.has.interfaces {
			return
		}
	}
	mapSorter{b: b}.value(0, s)
}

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
	if pos < len(a.b) && fixedSizes[a.b[pos]] > 0 { // fast path
		return pos + int(fixedSizes[a.b[pos]])
	}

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
	)
	sorts := false
	if h.isMap && s != nil {
		unsortedMap := s.kind == reflect.Map && !s.sorted
		sorts = unsortedMap || s.kind == reflect.Interface
	}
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
				next = s.named(stringValue(a.b[from:pos]))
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

// normalize converts the decoded value v to the form that it has on every node: times are in UTC,
// and numbers in interfaces are int64, uint64, or float64. v must be settable.
func normalize(v reflect.Value, s *shape, mode readMode) {
	for v.Kind() == reflect.Pointer && !v.IsNil() {
		v = v.Elem()
	}
	switch p := v.Addr().Interface().(type) { // fast paths that avoid reflection
	case *time.Time:
		*p = p.UTC()
		return
	case *any:
		*p = normalizeAny(*p)
		return
	case *map[string]any:
		normalizeAny(*p)
		return
	}
	switch {
	case v.Kind() != s.kind: // nil, or a type that decodes itself
	case s.kind == reflect.Interface && !v.IsNil():
		v.Set(reflect.ValueOf(normalizeAny(v.Interface())))
	case s.kind == reflect.Slice || s.kind == reflect.Array:
		if s.elem.needsNormalizing() {
			for i := range v.Len() {
				normalize(v.Index(i), s.elem, mode)
			}
		}
	case s.kind == reflect.Map && !v.IsNil():
		if s.key.needsNormalizing() || s.elem.needsNormalizing() {
			normalizeMap(v, s, mode)
		}
	case s.kind == reflect.Struct:
		for _, f := range s.fields {
			if in, err := v.FieldByIndexErr(f.index); err == nil && f.shape.needsNormalizing() {
				normalize(mode.access(in), f.shape, mode)
			}
		}
	}
}

// needsNormalizing reports whether normalize can change a value of this shape.
func (s *shape) needsNormalizing() bool { return s.has.interfaces || s.has.times }

func normalizeMap(v reflect.Value, s *shape, mode readMode) {
	all := reflect.MakeMapWithSize(v.Type(), v.Len())
	for key, value := range v.Seq2() { // order: the entries go into another map
		k, e := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		k.Set(key)
		e.Set(value)
		normalize(k, s.key, mode)
		normalize(e, s.elem, mode)
		all.SetMapIndex(k, e)
	}
	v.Set(all)
}

// normalizeAny is like normalize for the contents of an interface.
func normalizeAny(v any) any {
	switch v := v.(type) {
	case int8:
		return int64(v)
	case int16:
		return int64(v)
	case int32:
		return int64(v)
	case uint8:
		return int64(v)
	case uint16:
		return int64(v)
	case uint32:
		return int64(v)
	case uint64:
		if int64(v) >= 0 {
			return int64(v)
		}
	case float32:
		return float64(v)
	case time.Time:
		return v.UTC()
	case []any:
		for i := range v {
			v[i] = normalizeAny(v[i])
		}
	case map[string]any:
		for key, in := range v { // order: the entries are independent
			switch in.(type) {
			case nil, bool, string, int64, float64: // already normal
			case []any, map[string]any:
				normalizeAny(in) // in place
			default:
				v[key] = normalizeAny(in)
			}
		}
	}
	return v
}

// isGeneric reports whether v consists only of types that always read back from an interface and
// have a single encoding.
func isGeneric(v any) bool {
	switch v := v.(type) {
	case nil, bool, string, []byte, int, int8, int16, int32, int64, uint, uint8, uint16, uint32, uint64, float32, float64,
		time.Time, time.Duration, []string, map[string]string, map[string]bool:
		return true
	case []any:
		return !slices.ContainsFunc(v, func(in any) bool { return !isGeneric(in) })
	case map[string]any:
		for _, in := range v { // order: the result does not depend on it
			if !isGeneric(in) {
				return false
			}
		}
		return true
	}
	return false
}
