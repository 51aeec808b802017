package value

import (
	"fmt"
	"reflect"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// mismatchError is the error for a value of another type that the msgpack package would misread.
type mismatchError struct{ error }

// misreads reports whether the msgpack package would turn a stored value into a wrong value of this
// shape, or would reject one that a permitted change of type produces. It judges the value itself,
// not its elements. b starts with the value, whose header is h.
func (s *shape) misreads(b []byte, h header) bool {
	code := b[0]
	if code == msgpcode.Nil {
		return s.rejectsNil
	}
	switch s.kind {
	case reflect.Invalid:
		timeFromOtherType := s.has.times && !h.isExtension
		binaryFromString := s.methods.binary && msgpcode.IsString(code)
		return timeFromOtherType || binaryFromString
	case reflect.String: // the bytes may be the binary form of any type
		return msgpcode.IsBin(code) && h.data > 0
	case reflect.Struct:
		return isArray(code) && (!s.asArray || h.values != len(s.fields))
	case reflect.Map:
		return h.isExtension || (s.boolMap && s.misreadsKeys(b))
	case reflect.Array:
		if isArray(code) {
			return h.values != s.typ.Len()
		}
		return isStringOrBinary(code) && h.data != s.typ.Len()
	}
	return s.overflows(b[:min(len(b), h.size+h.data)])
}

// hasOwnEncoding reports whether the type writes values that misreads would object to. It does if the
// program has called msgpack.Register for it, which cannot be queried.
func (s *shape) hasOwnEncoding() bool {
	sample := reflect.New(s.typ).Elem()
	if s.typ.Kind() == reflect.Map {
		sample.Set(reflect.MakeMap(s.typ))
	}
	b, err := marshal(sample)
	h, ok := parseHeader(b)
	return err == nil && ok && s.misreads(b, h)
}

// mismatch returns the error for a value that s misreads. b starts with the value, whose header is h.
func (s *shape) mismatch(b []byte, h header) error {
	stored := "a value of another type"
	switch bits, isInteger := integerBits(b[:min(len(b), h.size+h.data)]); {
	case isInteger && s.isNumber():
		return mismatchError{rangeError(b[0], bits, s.typ)}
	case isArray(b[0]):
		stored = fmt.Sprintf("an array of %d elements", h.values)
	case msgpcode.IsString(b[0]):
		stored = fmt.Sprintf("a string of %d bytes", h.data)
	case msgpcode.IsBin(b[0]):
		stored = fmt.Sprintf("binary data of %d bytes", h.data)
	}
	return mismatchError{fmt.Errorf("msgpack: %s cannot be read as %v", stored, s.typ)}
}

func isArray(code byte) bool {
	return msgpcode.IsFixedArray(code) || code == msgpcode.Array16 || code == msgpcode.Array32
}
