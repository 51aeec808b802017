package value

import (
	"bytes"
	"io"
	"reflect"
	"slices"
	_ "unsafe" // for go:linkname

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// decoderOf returns the function with which the msgpack package decodes t. That package exports no
// way to find a registration, and no sample reveals a decoder that changes only some values.
//
//go:linkname decoderOf github.com/vmihailenco/msgpack/v5.getDecoder
func decoderOf(t reflect.Type) func(*msgpack.Decoder, reflect.Value) error

// hasBasicDecoder reports whether t has one of the msgpack package's own decoders for booleans,
// numbers, strings, arrays, slices, and maps.
func hasBasicDecoder(t reflect.Type) bool {
	// No program can register a decoder for these types.
	type (
		boolean  bool
		signed   int
		unsigned uint
		single   float32
		double   float64
		text     string
		octet    byte
		texts    []string
		textMap  map[string]string
	)
	references := []any{
		boolean(false), signed(0), unsigned(0), single(0), double(0), text(""),
		[]octet{}, [1]octet{}, texts{}, []text{}, [1]text{}, textMap{}, map[text]text{},
	}

	code := func(t reflect.Type) uintptr { return reflect.ValueOf(decoderOf(t)).Pointer() }
	return slices.ContainsFunc(references, func(v any) bool { return code(reflect.TypeOf(v)) == code(t) })
}

// seemsRegistered reports whether the program may have registered a decoder for p's type. For
// structs, see hasBuiltinDecoder.
//
// The msgpack package's decoders for times and pointers are closures, so only their behavior
// identifies them. For a pointer, it allocates a result and then fills it. A program's decoder
// usually reads into another type first. The difference shows when the destination cannot be set.
func seemsRegistered(p *plan) bool {
	switch p.op {
	case opTime:
		otherExtension := []byte{msgpcode.FixExt1, 0, 0}
		return probe(otherExtension, reflect.New(p.typ).Elem()) != "msgpack: got ext type=0, wanted -1"
	case opPointer:
		return bytesReadBeforeSet(p) > 0 || !keepsNil(p.typ) || usesPointerFirst(p.typ)
	case opStruct:
		return false
	}
	return !hasBasicDecoder(p.typ)
}

// bytesReadBeforeSet returns how much of p's sample its decoder reads before it sets the result.
func bytesReadBeforeSet(p *plan) (n int) {
	sample := p.appendSample(nil)
	r := bytes.NewReader(sample)
	defer func() { n = len(sample) - r.Len() }()
	defer recoverAsError(new(error))

	_ = msgpack.NewDecoder(r).DecodeValue(reflect.Zero(p.typ)) // panics when it sets the result
	return n
}

// keepsNil reports whether the decoder for t reads nil as nil.
func keepsNil(t reflect.Type) bool {
	v := reflect.New(t).Elem()
	return probe([]byte{msgpcode.Nil}, v) == "<nil>" && v.IsNil()
}

// usesPointerFirst reports whether the decoder for the pointer type t calls Interface or Set before
// it reads. Both panic for an unexported field.
func usesPointerFirst(t reflect.Type) bool {
	holder := struct{ pointer any }{reflect.New(t.Elem()).Interface()}
	return probe(nil, reflect.ValueOf(holder).Field(0).Elem()) != io.EOF.Error()
}
