package value

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// decodeScalar decodes b into v, and returns an error if the value overflows. The result ok is
// false unless v points to a common scalar type and b is exactly one value of that kind. Unlike
// reflection, it does not move v to the heap.
func decodeScalar(b []byte, v any) (ok bool, err error) {
	switch v := v.(type) {
	case *bool:
		if len(b) == 1 && (b[0] == msgpcode.True || b[0] == msgpcode.False) {
			*v = b[0] == msgpcode.True
			return true, nil
		}
	case *float64:
		if len(b) == 9 && b[0] == msgpcode.Double {
			*v = math.Float64frombits(binary.BigEndian.Uint64(b[1:]))
			return true, nil
		}
	case *int:
		return setInteger(v, b)
	case *int32:
		return setInteger(v, b)
	case *int64:
		return setInteger(v, b)
	case *uint:
		return setInteger(v, b)
	case *uint32:
		return setInteger(v, b)
	case *uint64:
		return setInteger(v, b)
	}
	return false, nil
}

func setInteger[N int | int32 | int64 | uint | uint32 | uint64](v *N, b []byte) (ok bool, err error) {
	bits, ok := integerBits(b)
	if !ok {
		return false, nil
	}
	n := N(bits)
	if uint64(n) != bits || (n < 0) != isNegative(b[0], bits) {
		return true, rangeError(b[0], bits, reflect.TypeFor[N]())
	}
	*v = n
	return true, nil
}

// integerBits returns the two's complement bits of b, and reports whether b is exactly one integer.
func integerBits(b []byte) (bits uint64, ok bool) {
	if len(b) == 0 {
		return 0, false
	}
	c, b := b[0], b[1:]
	switch {
	case msgpcode.IsFixedNum(c) && len(b) == 0:
		return uint64(int8(c)), true
	case c == msgpcode.Uint8 && len(b) == 1:
		return uint64(b[0]), true
	case c == msgpcode.Int8 && len(b) == 1:
		return uint64(int8(b[0])), true
	case c == msgpcode.Uint16 && len(b) == 2:
		return uint64(binary.BigEndian.Uint16(b)), true
	case c == msgpcode.Int16 && len(b) == 2:
		return uint64(int16(binary.BigEndian.Uint16(b))), true
	case c == msgpcode.Uint32 && len(b) == 4:
		return uint64(binary.BigEndian.Uint32(b)), true
	case c == msgpcode.Int32 && len(b) == 4:
		return uint64(int32(binary.BigEndian.Uint32(b))), true
	case (c == msgpcode.Uint64 || c == msgpcode.Int64) && len(b) == 8:
		return binary.BigEndian.Uint64(b), true
	}
	return 0, false
}

// overflows reports whether value encodes an integer that the msgpack package would change in
// reading it into shape s.
func (s *shape) overflows(value []byte) bool {
	if !s.isNumber() {
		return false
	}
	bits, ok := integerBits(value)
	if !ok {
		return false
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
	return !fits
}

// largeFloat returns the integer encoded in value if it is above math.MaxInt64, and s is a float that
// holds it exactly. The msgpack package would read it as negative.
func (s *shape) largeFloat(value []byte) (float64, bool) {
	bits, ok := integerBits(value)
	if !ok || value[0] != msgpcode.Uint64 || bits <= math.MaxInt64 {
		return 0, false
	}
	f := float64(bits)
	isExact := f < 1<<64 && uint64(f) == bits
	fitsFloat32 := s.kind == reflect.Float32 && float64(float32(f)) == f
	return f, isExact && (s.kind == reflect.Float64 || fitsFloat32)
}

// isNegative reports whether the integer with the given type code and bits is negative.
func isNegative(code byte, bits uint64) bool { return code != msgpcode.Uint64 && int64(bits) < 0 }

func rangeError(code byte, bits uint64, t reflect.Type) error {
	if isNegative(code, bits) {
		return fmt.Errorf("msgpack: %d does not fit in %v", int64(bits), t)
	}
	return fmt.Errorf("msgpack: %d does not fit in %v", bits, t)
}
