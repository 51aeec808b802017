package value

import (
	"bytes"
	"encoding"
	"encoding/binary"
	"math"
	"reflect"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// AppendIdentity appends an encoding of v, a decoded value, that is the same for all equal values.
// It is that of Append, except that maps are sorted even where the stored form must leave them as
// released nodes do.
func AppendIdentity[V any](codec *Codec[V], b []byte, v V) ([]byte, error) {
	c := &codec.Type
	all, err := codec.Append(b, v)
	if err == nil && c.shape.has.multiValue && c.shape.has.interfaces {
		encoded := bytes.TrimPrefix(all[len(b):], []byte{exactPrefix})
		if values, _ := (&scanner{b: encoded}).all(nil); values == 1 {
			mapSorter{encoded}.value(0, c.shape)
		}
	}
	return all, err
}

// IsRegular reports whether this is a regular type, whose values read back without conversion.
func (c *Type) IsRegular() bool { return !c.shape.has.irregular }

// IsIdentity reports whether AppendIdentity is sure to return b for the value that b decodes as, if
// b can be decoded. It is much faster than decoding b, and recognizes the common forms only.
func (c *Type) IsIdentity(b []byte) bool {
	if c.shape.has.walked {
		return false
	}
	if c.direct != nil && !c.direct.scope().agrees {
		return false
	}
	if _, ok := integerBits(b); ok {
		isDynamicInt64 := c.shape.kind == reflect.Interface && b[0] == msgpcode.Int64
		return isOwnScalar(b, c.shape.kind) || isDynamicInt64
	}
	r := identityReader{b}
	return r.value(c.typ, c.shape, 0) && len(r.b) == 0
}

// identityReader holds the bytes that IsIdentity has not checked. Its methods consume one value, and
// report whether it has exactly the form that the reader's type would write.
type identityReader struct{ b []byte }

// value checks a value of type t, whose shape is s.
func (r *identityReader) value(t reflect.Type, s *shape, depth int) bool {
	h, ok := parseHeader(r.b)
	if !ok || h.data > len(r.b)-h.size || depth > maxPlanDepth {
		return false
	}
	head := r.b[:h.size+h.data]
	r.b = r.b[len(head):]
	code := head[0]
	if code == msgpcode.Nil {
		return t != s.typ || s.kind == reflect.Slice || s.kind == reflect.Map || s.kind == reflect.Interface
	}
	if s.kind == reflect.Interface && s.typ.NumMethod() == 0 {
		s = dynamicShape(code, h)
		if s == nil {
			return code == msgpcode.Int64 || code == msgpcode.Double || code == msgpcode.True || code == msgpcode.False
		}
	}
	switch {
	case s.has.times && s.kind == reflect.Invalid:
		return isShortestTime(head)
	case s.kind == reflect.Invalid:
		return msgpcode.IsBin(code) && isShortest(code, h.data) && methodsKeep(s, head[h.size:])
	case s.kind == reflect.String:
		return msgpcode.IsString(code) && isShortest(code, h.data)
	case s.isBytes():
		return msgpcode.IsBin(code) && isShortest(code, h.data) && !s.has.irregular
	case s.kind == reflect.Slice || s.kind == reflect.Array:
		ok = isArray(code) && isShortest(code, h.values)
		for i := 0; ok && i < h.values; i++ {
			ok = r.value(s.typ.Elem(), s.elem, depth+1)
		}
		return ok
	case s.kind == reflect.Map:
		return h.isMap && isShortest(code, h.values/2) && s.hasSimpleKeys() && r.entries(h.values/2, s, depth+1)
	case s.kind == reflect.Struct && s.asArray:
		return isArray(code) && isShortest(code, h.values) && r.fields(h.values, s, depth+1)
	case s.kind == reflect.Struct:
		return h.isMap && isShortest(code, h.values/2) && r.fields(h.values/2, s, depth+1)
	}
	return isOwnScalar(head, s.kind)
}

// dynamicShape returns the shape of the value that an interface reads, or nil for a number or boolean.
func dynamicShape(code byte, h header) *shape {
	switch {
	case msgpcode.IsString(code):
		return commonShapes[reflect.TypeFor[string]()]
	case msgpcode.IsBin(code):
		return commonShapes[reflect.TypeFor[[]byte]()]
	case isArray(code):
		return commonShapes[reflect.TypeFor[[]any]()]
	case h.isMap:
		return commonShapes[reflect.TypeFor[map[string]any]()]
	case h.isExtension:
		return commonShapes[timeType]
	}
	return nil
}

// entries checks the n entries of a map.
func (r *identityReader) entries(n int, s *shape, depth int) bool {
	var last encodedEntry
	for i := range n {
		start := r.b
		if !r.value(s.key.typ, s.key, depth) {
			return false
		}
		entry := encodedEntry{key: start[:len(start)-len(r.b)]}
		if i > 0 && last.compare(entry) >= 0 {
			return false
		}
		if !r.value(s.typ.Elem(), s.elem, depth) {
			return false
		}
		last = entry
	}
	return true
}

// fields checks the n fields of a struct.
func (r *identityReader) fields(n int, s *shape, depth int) bool {
	if s.layout.clashes || s.layout.hidden {
		return false
	}
	for _, f := range s.fields {
		omits := f.omitEmpty && !s.asArray
		if omits && !omitsOnlyZero(f) {
			return false
		}
		present := n != 0
		if present && !s.asArray {
			present = r.name(f.stored)
		}
		if !present {
			if omits {
				continue
			}
			return false
		}
		start := r.b
		if !r.value(f.typ, f.shape, depth) {
			return false
		}
		if omits && isZero(start[:len(start)-len(r.b)]) {
			return false
		}
		n--
	}
	return n == 0
}

// name consumes a short field name, if it comes next.
func (r *identityReader) name(name string) bool {
	n := len(name)
	if n > int(msgpcode.FixedStrMask) || n >= len(r.b) || r.b[0] != msgpcode.FixedStrLow+byte(n) || string(r.b[1:1+n]) != name {
		return false
	}
	r.b = r.b[1+n:]
	return true
}

// omitsOnlyZero reports whether omitempty leaves out f if it is missing, and keeps any value of f for
// which isZero is false.
func omitsOnlyZero(f *shapeField) bool {
	k := f.typ.Kind()
	isBoolOrInteger := k >= reflect.Bool && k <= reflect.Uint64
	isNilable := k == reflect.Slice || k == reflect.Map || k == reflect.Pointer
	return !hasIsZero(f.typ) && (isBoolOrInteger || isNilable || k == reflect.String) && f.shape.kind != reflect.Invalid
}

// isZero reports whether value is nil, false, the integer 0, or has the length 0.
func isZero(value []byte) bool {
	if bits, ok := integerBits(value); ok {
		return bits == 0
	}
	h, _ := parseHeader(value)
	return value[0] != msgpcode.True && h.data == 0 && h.values == 0
}

// isShortest reports whether code starts the shortest header for a string, byte string, array, or map
// of length n.
func isShortest(code byte, n int) bool {
	switch code {
	case msgpcode.Str8:
		return n > int(msgpcode.FixedStrMask)
	case msgpcode.Array16, msgpcode.Map16:
		return n > int(msgpcode.FixedArrayMask)
	case msgpcode.Str16, msgpcode.Bin16:
		return n > math.MaxUint8
	case msgpcode.Str32, msgpcode.Bin32, msgpcode.Array32, msgpcode.Map32:
		return n > math.MaxUint16
	}
	return true
}

// isShortestTime reports whether value is a timestamp in its shortest form.
func isShortestTime(value []byte) bool {
	const second = 1e9
	switch {
	case value[0] == msgpcode.FixExt4:
		return value[1] == timeExtension
	case value[0] == msgpcode.FixExt8:
		both := binary.BigEndian.Uint64(value[2:])
		return value[1] == timeExtension && both>>32 != 0 && both>>34 < second
	case value[0] == msgpcode.Ext8 && len(value) == 15:
		return value[2] == timeExtension && binary.BigEndian.Uint32(value[3:]) < second && binary.BigEndian.Uint64(value[7:])>>34 != 0
	}
	return false
}

// isOwnScalar reports whether value is a number or boolean in the form that kind k has. An int or uint
// has the shortest form, and the other integers have their full width.
func isOwnScalar(value []byte, k reflect.Kind) bool {
	switch code := value[0]; k {
	case reflect.Bool:
		return true
	case reflect.Float32: // reading may change the bits of a NaN
		return code == msgpcode.Float && !math.IsNaN(float64(math.Float32frombits(binary.BigEndian.Uint32(value[1:]))))
	case reflect.Float64:
		return code == msgpcode.Double
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return code == msgpcode.Int8+byte(k-reflect.Int8)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return code == msgpcode.Uint8+byte(k-reflect.Uint8)
	case reflect.Int, reflect.Uint:
		bits, ok := integerBits(value)
		half := 4 * (len(value) - 1) // bits in the next shorter form
		switch {
		case !ok || len(value) == 1:
			return ok
		case code <= msgpcode.Uint64:
			return bits >= max(uint64(1)<<half, 128)
		}
		return int64(bits) < min(int64(-1)<<(half-1), -32)
	}
	return false
}

// methodsKeep reports whether a type with binary or text methods writes data again after reading it.
func methodsKeep(s *shape, data []byte) (keeps bool) {
	if s.methods.trust != trustAlways || len(data) == 0 {
		return false
	}
	var err error
	defer recoverAsError(&err)
	var again []byte
	v := reflect.New(s.typ).Interface()
	if m, ok := v.(encoding.BinaryUnmarshaler); ok {
		err = m.UnmarshalBinary(bytes.Clone(data))
	} else {
		err = v.(encoding.TextUnmarshaler).UnmarshalText(bytes.Clone(data))
	}
	if err != nil {
		return false
	}
	if m, ok := v.(encoding.BinaryMarshaler); ok {
		again, err = m.MarshalBinary()
	} else {
		again, err = v.(encoding.TextMarshaler).MarshalText()
	}
	return err == nil && bytes.Equal(again, data)
}
