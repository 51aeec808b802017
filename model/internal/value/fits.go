package value

import (
	"fmt"
	"math"
	"reflect"
	"unsafe"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// childShape returns the shape of the i'th value in an array or map with header h that is decoded
// into shape s, or nil if it is unknown. A struct field's shape depends on its name, so the caller
// passes it as field.
func (s *shape) childShape(h header, i int, field *shape) *shape {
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

// field returns the shape of the named struct field, or nil if there is none. It tries the i'th
// field first, because fields are usually stored in order.
func (s *shape) field(i int, name string) *shape {
	if i < len(s.fields) && s.fields[i].stored == name {
		return s.fields[i].shape
	}
	return s.names[name]
}

// stringValue returns the contents of an encoded string without copying them, or "" if value is not
// a string.
func stringValue(value []byte) string {
	if msgpcode.IsFixedString(value[0]) {
		return unsafeString(value[1:])
	}
	h, ok := parseHeader(value)
	if !ok || !isStringOrBinary(value[0]) {
		return ""
	}
	return unsafeString(value[h.size:])
}

func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func isStringOrBinary(code byte) bool {
	return msgpcode.IsString(code) || msgpcode.IsBin(code)
}

// checkRange returns an error if value encodes an integer that shape s cannot represent exactly.
func (s *shape) checkRange(value []byte) error {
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
		return rangeError(value[0], bits, s.typ)
	}
	return nil
}

// isNegative reports whether the integer with the given type code and bits is negative.
func isNegative(code byte, bits uint64) bool { return code != msgpcode.Uint64 && int64(bits) < 0 }

func rangeError(code byte, bits uint64, t reflect.Type) error {
	if isNegative(code, bits) {
		return fmt.Errorf("msgpack: %d does not fit in %v", int64(bits), t)
	}
	return fmt.Errorf("msgpack: %d does not fit in %v", bits, t)
}
