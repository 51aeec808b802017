package value

import (
	"bytes"
	"io"
	"reflect"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// seemsRegistered reports whether the decoder for a time, pointer, slice, or map acts unlike the
// msgpack package's own. Comparing results would miss a decoder that changes only some values.
//
// The package's decoders allocate a result and then fill it. A program's decoder usually reads into
// another type first. The difference shows when the destination cannot be set.
func seemsRegistered(p *plan) bool {
	switch p.op {
	case opTime:
		otherExtension := []byte{msgpcode.FixExt1, 0, 0}
		return probe(otherExtension, reflect.New(p.typ).Elem()) != "msgpack: got ext type=0, wanted -1"
	case opPointer:
		return bytesReadBeforeSet(p) > 0 || !keepsNil(p.typ) || usesPointerFirst(p.typ)
	case opStrings, opSlice, opStringMap, opMap:
		const header = 1
		return bytesReadBeforeSet(p) > header || !keepsNil(p.typ)
	}
	return false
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
