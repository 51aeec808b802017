package value

import (
	"encoding"
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strings"

	"github.com/vmihailenco/msgpack/v5"
)

// The marshal methods that the msgpack package calls.
var (
	msgpackEncoders = []reflect.Type{reflect.TypeFor[msgpack.CustomEncoder](), reflect.TypeFor[msgpack.Marshaler]()}
	msgpackDecoders = []reflect.Type{reflect.TypeFor[msgpack.CustomDecoder](), reflect.TypeFor[msgpack.Unmarshaler]()}
	bytesEncoders   = []reflect.Type{reflect.TypeFor[encoding.BinaryMarshaler](), reflect.TypeFor[encoding.TextMarshaler]()}
	bytesDecoders   = []reflect.Type{reflect.TypeFor[encoding.BinaryUnmarshaler](), reflect.TypeFor[encoding.TextUnmarshaler]()}
)

// encodesItself reports whether the msgpack package encodes or decodes t by calling its methods.
func encodesItself(t reflect.Type) bool {
	return t.Kind() != reflect.Interface && implementsAny(t, msgpackEncoders, msgpackDecoders, bytesEncoders, bytesDecoders)
}

// implementsAny reports whether a pointer to t implements one of the interfaces.
func implementsAny(t reflect.Type, interfaces ...[]reflect.Type) bool {
	p := reflect.PointerTo(t)
	return slices.ContainsFunc(interfaces, func(some []reflect.Type) bool { return slices.ContainsFunc(some, p.Implements) })
}

// isBytesStruct reports whether this is a struct that is stored by binary or text methods. If they
// return nil, as for an empty URL, that means no bytes, not a nil pointer to the struct.
func (s *shape) isBytesStruct() bool {
	return s.methods.encodes && !s.has.multiValue && s.typ.Kind() == reflect.Struct
}

// methods describes the marshal methods of a type.
type methods struct {
	trust   trust
	encodes bool   // there is a method that encodes
	decodes bool   // there is a method that decodes
	binary  bool   // it is decoded by UnmarshalBinary, which would misread text
	bare    *shape // the type without its methods; nil for trustAlways, trustFloat, and trustRegexp
}

// trust says when a type's marshal methods can be relied on to store a value.
type trust int

const (
	trustAlways    trust = iota // the methods define the type's value
	trustNever                  // the type can be encoded but not decoded, or the reverse
	trustEmbedding              // a struct whose methods may be promoted from an embedded field
	trustURL                    // url.URL, whose text form cannot represent all field values
	trustFloat                  // big.Float, whose text form is read with a 64-bit mantissa
	trustRegexp                 // regexp.Regexp, whose text form lacks the leftmost-longest mode
)

func methodsOf(t reflect.Type, all shapeCache) methods {
	m := methods{encodes: implementsAny(t, msgpackEncoders, bytesEncoders), decodes: implementsAny(t, msgpackDecoders, bytesDecoders)}
	m.binary = implementsAny(t, bytesDecoders[:1]) && !implementsAny(t, msgpackEncoders, msgpackDecoders)
	switch {
	case t == reflect.TypeFor[big.Float]():
		m.trust = trustFloat
		return m
	case t.PkgPath() == "regexp" && t.Name() == "Regexp":
		m.trust = trustRegexp
		return m
	case t.PkgPath() == "net/url" && t.Name() == "URL": // this package does not import net
		m.trust = trustURL
		m.binary = false // its binary form is its text
	case !m.decodes || (!m.encodes && !implementsAny(t, msgpackDecoders)): // a msgpack decoder can read the default encoding
		m.trust = trustNever
	case t.Kind() == reflect.Struct && slices.ContainsFunc(slices.Collect(t.Fields()), promotesMethods):
		m.trust = trustEmbedding
	default:
		return m
	}
	if t.Kind() == reflect.Struct {
		m.bare = &shape{typ: t, kind: reflect.Struct}
		m.bare.addFields(all)
		m.bare.has.irregular, m.bare.has.walked = true, true // the msgpack package would call the methods
	} else if u := underlying(t); u != nil {
		m.bare = newShape(u, all)
	} else {
		m.trust = trustAlways
	}
	return m
}

func promotesMethods(f reflect.StructField) bool {
	return f.Anonymous && encodesItself(pointee(f.Type))
}

// underlying returns the underlying type of t, which is not a struct, or nil if it cannot be stored.
func underlying(t reflect.Type) reflect.Type {
	switch t.Kind() {
	case reflect.Slice:
		return reflect.SliceOf(t.Elem())
	case reflect.Array:
		return reflect.ArrayOf(t.Len(), t.Elem())
	case reflect.Map:
		return reflect.MapOf(t.Key(), t.Elem())
	}
	for _, v := range []any{
		false, "", 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0), float32(0), 0.0,
	} {
		if u := reflect.TypeOf(v); u.Kind() == t.Kind() {
			return u
		}
	}
	return nil
}

// bareOf returns v as a value of the bare shape. The result can be set if v can.
func (m *methods) bareOf(v reflect.Value) reflect.Value {
	return addressable(v).Addr().Convert(reflect.PointerTo(m.bare.typ)).Elem()
}

// promotingField reports whether the struct v is zero except for at most one field, which promotes
// marshal methods. It returns the index of that field, or -1 if all are zero.
//
// Reflection cannot tell a promoted method from a declared one, but promoted methods can restore
// only such a value.
func promotingField(v reflect.Value) (index int, ok bool) {
	index = -1
	for i := range v.NumField() {
		if v.Field(i).IsZero() {
			continue
		}
		if index >= 0 || !promotesMethods(v.Type().Field(i)) {
			return -1, false
		}
		index = i
	}
	return index, true
}

// textPrecision is the precision that big.Float.UnmarshalText gives its result.
const textPrecision = 64

// fitsText reports whether the text form of f can keep its precision and rounding mode.
func fitsText(f *big.Float) bool { return f.Prec() <= textPrecision && f.Mode() == big.ToNearestEven }

// exactFloat is the stored form of a big.Float that its text form would change.
type exactFloat struct {
	Value string // in the 'p' format, which is exact
	Prec  uint32
	Mode  big.RoundingMode
}

func exactFloatOf(f *big.Float) exactFloat {
	return exactFloat{f.Text('p', 0), uint32(f.Prec()), f.Mode()}
}

func (e exactFloat) set(f *big.Float) error {
	// Parsing a decimal takes time that grows with the precision, which comes from the network.
	digits := strings.TrimLeft(e.Value, "+-")
	isDecimal := digits != "0" && digits != "Inf" && !strings.HasPrefix(digits, "0x")
	if isDecimal || e.Mode > big.ToPositiveInf {
		return ErrMalformed
	}
	if _, _, err := f.SetPrec(uint(e.Prec)).Parse(e.Value, 0); err != nil {
		return fmt.Errorf("msgpack: big.Float: %w", err)
	}
	f.SetPrec(uint(e.Prec)).SetMode(e.Mode) // Parse replaces a precision of 0
	return nil
}

func floatOf(v reflect.Value) *big.Float { return addressable(v).Addr().Interface().(*big.Float) }
