package model

import (
	"fmt"
	"math"
	"reflect"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// part returns the shape of value i of an array or a map, whose head is h, that is to be
// decoded into something of this shape: nil if nothing is known of it. The one of a struct's
// field follows from its name, and is given.
func (s *shape) part(h head, i int, field *shape) *shape {
	switch {
	case h.isMap && i%2 == 0:
		return s.key
	case s.kind == reflect.Struct && h.isMap:
		return field
	case s.kind == reflect.Struct && i < len(s.fields):
		return s.fields[i].shape // as_array
	}
	return s.elem
}

// field returns the shape of a struct's field with a name, nil if there is none. Stored values have
// most fields in the order of their type: so it looks at the i-th first.
func (s *shape) field(i int, name string) *shape {
	if i < len(s.fields) && s.fields[i].stored == name {
		return s.fields[i].shape
	}
	return s.names[name]
}

// nameOf returns the text of a msgpack string, "" if it is something else.
func nameOf(value []byte) string {
	if msgpcode.IsFixedString(value[0]) {
		return aliasOf(value[1:])
	}
	h, ok := headOf(value)
	if !ok || !isText(value[0]) {
		return ""
	}
	return aliasOf(value[h.size:])
}

func isText(code byte) bool {
	return msgpcode.IsString(code) || msgpcode.IsBin(code)
}

// fits returns an error if a value is an integer that something of this shape cannot hold.
func (s *shape) fits(value []byte) error {
	if s.kind < reflect.Int || s.kind > reflect.Float64 {
		return nil
	}
	bits, ok := integerBits(value)
	if !ok {
		return nil
	}
	n, negative := int64(bits), isNegative(value[0], bits)
	fits := negative == (n < 0)
	switch s.kind {
	case reflect.Float32:
		fits = fits && int64(float32(n)) == n && n != math.MaxInt64
	case reflect.Float64:
		fits = fits && int64(float64(n)) == n && n != math.MaxInt64
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		fits = fits && !s.typ.OverflowInt(n)
	default:
		fits = !negative && !s.typ.OverflowUint(bits)
	}
	if !fits {
		return unfit(value[0], bits, s.typ)
	}
	return nil
}

// isNegative reports whether the bits of an integer with a code are those of a negative one.
func isNegative(code byte, bits uint64) bool { return code != msgpcode.Uint64 && int64(bits) < 0 }

func unfit(code byte, bits uint64, t reflect.Type) error {
	if isNegative(code, bits) {
		return fmt.Errorf("msgpack: %d does not fit in %v", int64(bits), t)
	}
	return fmt.Errorf("msgpack: %d does not fit in %v", bits, t)
}
