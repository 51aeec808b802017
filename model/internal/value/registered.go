package value

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// This file finds out whether the program has replaced a type's codec with msgpack.Register, which
// cannot be queried. A registered codec gets only well-formed input and settable destinations.
//
// A handle examines its type on first use, and the msgpack package caches some codecs, so a later
// registration may take effect only in part.
//
// A codec for a type that the program declares is used for both writing and reading. To detect one
// for a time, a duration, or a predeclared or unnamed type, such as *T or []int64, the handle
// encodes and decodes sample values. So codecs should have no side effects. Neither should the
// marshal methods of arrays and their elements, which may be called with a zero value. These limits
// apply:
//
//   - In a simple type (see the package comment), a codec that leaves one small sample unchanged is
//     skipped, for both writing and reading. The stored bytes don't record that, so values can be
//     misread after a field is added or removed.
//   - In other types, a decoder for an unnamed pointer, slice, or map is skipped if it fills its
//     destination in place and acts like the built-in one on several samples. Its encoder still
//     runs.
//   - A write can succeed even if a codec changes the value. Only the types that are slower to
//     write are checked. That check misses a decoder for a time, a duration, or a predeclared or
//     unnamed type if the decoder acts like the built-in one on the samples.
//   - The msgpack package itself runs only the encoder or only the decoder of some codecs. It skips
//     the decoder for a value that is stored in an interface of type any, and for a whole value
//     such as a []string. It skips the encoders for the keys and elements of a map[string]bool. The
//     handle then skips the decoder for the keys too, unless it changes the sample string.

// isUnregistered reports whether the struct t is known to have no registered encoder or decoder.
// The msgpack package inlines only such a struct where it is embedded.
func isUnregistered(t reflect.Type) bool {
	defer recoverAsError(new(error)) // StructOf cannot embed every type

	const name = "EmbeddedToFindRegistrations"
	outer := reflect.StructOf([]reflect.StructField{{Name: name, Type: t, Anonymous: true}})
	var w keyWriter
	_ = msgpack.NewEncoder(&w).EncodeValue(reflect.Zero(outer)) // w fails
	return w.first != name
}

// keyWriter records the first key of a small map. It then fails, so that no value is encoded.
type keyWriter struct{ first string }

// WriteByte implements io.ByteWriter. It receives the headers.
func (*keyWriter) WriteByte(byte) error { return nil }

// Write implements io.Writer.
func (w *keyWriter) Write(p []byte) (int, error) {
	w.first = string(p)
	return 0, io.ErrShortWrite
}

// agreesWithPackage reports whether the direct plan p and the msgpack package agree on the basic
// sample in both directions, and on the encoding of the zero value.
func (p *plan) agreesWithPackage() bool {
	defer recoverAsError(new(error))

	writesAlike := func(v reflect.Value) bool {
		want, err := encode(nil, v.Interface())
		got, ok := p.append(nil, v, maxSize)
		return err == nil && ok && bytes.Equal(got, want)
	}
	b := p.appendSample(nil, basicSample)
	fast, general := reflect.New(p.typ), reflect.New(p.typ)
	if !p.readDirect(b, fast.Elem()) || !writesAlike(fast.Elem()) || !writesAlike(general.Elem()) {
		return false
	}
	return decodeValue(b, general.Interface(), p.shape) == nil &&
		reflect.DeepEqual(fast.Interface(), general.Interface())
}

// seemsUnregistered reports whether the codec of a pointer, slice, or map, whose mixed plan is p,
// behaves like the built-in one.
func (p *plan) seemsUnregistered() bool {
	defer recoverAsError(new(error))

	// The built-in decoder fills an existing value, but most others replace it. This check comes
	// first, so that those get only one sample.
	b := p.appendSample(nil, basicSample)
	v := reflect.New(p.typ).Elem()
	if !p.readMixed(b, v) {
		return false
	}
	existing := reflect.ValueOf(v.Interface())
	err := msgpack.NewDecoder(bytes.NewReader(b)).DecodeValue(v)
	if err != nil || v.Pointer() != existing.Pointer() {
		return false
	}

	for _, b := range [][]byte{b, {msgpcode.Nil}, p.appendSample(nil, lowSample), p.appendSample(nil, highSample)} {
		v, ok := p.readsAlike(b)
		if !ok {
			return false
		}

		// A decoder may accept the plain form, although its encoder writes another. Fields that
		// lack a sample are zero, which their marshal methods may not expect, so omit them.
		written, err := write(nil, func(_ *limitWriter, enc *msgpack.Encoder) error {
			enc.SetOmitEmpty(true)
			return enc.EncodeValue(v)
		})
		if err == nil {
			if _, ok := p.readsAlike(written); !ok {
				return false
			}
		}
	}
	return true
}

// readsSamplesAlike reports whether p agrees with the general decoder on every sample.
func (p *plan) readsSamplesAlike() bool {
	defer recoverAsError(new(error))

	samples := p.edgeSamples()
	for _, which := range []sample{basicSample, lowSample, highSample} {
		samples = append(samples, p.appendSample(nil, which))
	}

	for _, b := range samples {
		if _, ok := p.readsAlike(b); !ok {
			return false
		}
	}
	return true
}

// edgeSamples returns encodings that reveal a decoder that supplies a default, rounds, or
// validates. The first one is the zero value.
func (p *plan) edgeSamples() [][]byte {
	var edge any
	switch p.op {
	case opFloat32:
		edge = float32(-math.MaxFloat32)
	case opFloat64:
		edge = -math.MaxFloat64
	case opString:
		edge = "\x00\xff\n" + strings.Repeat("x", longSample)
	case opBytes:
		edge = make([]byte, longSample)
	case opTime:
		edge = time.Unix(1<<33, 123456789)
	}

	values := []any{reflect.Zero(p.typ).Interface()}
	if edge != nil {
		values = append(values, edge)
	}
	var samples [][]byte
	for _, v := range values {
		if b, err := encode(nil, v); err == nil {
			samples = append(samples, b)
		}
	}
	return samples
}

// longSample is a length in bytes that exceeds the usual limits of a validating decoder.
const longSample = 1<<16 + 1

// readsAlike decodes b, and reports whether the mixed plan p agrees with the general decoder.
func (p *plan) readsAlike(b []byte) (reflect.Value, bool) {
	fast, general := reflect.New(p.typ).Elem(), reflect.New(p.typ).Elem()
	accepted := p.readMixed(b, fast)
	if walk(b, general, p.shape, readMsgpack) != nil {
		return general, !accepted
	}
	return general, accepted && reflect.DeepEqual(fast.Interface(), general.Interface())
}

// A sample selects one of the values with which codecs are compared.
type sample int

const (
	basicSample sample = iota // small values and single elements; must not change (see newDirectPlan)
	lowSample                 // the lowest integers, and empty strings
	highSample                // the highest integers, and long strings
)

// lacksSample reports whether p is not nil, and must be left out of the samples of other types.
// Either no valid encoding of it is known, or it holds an any, which cannot be decoded in place.
func (p *plan) lacksSample() bool { return p != nil && (p.op < opBool || p.elem.lacksSample()) }

// appendSample appends the encoding of a value in which every part that has a sample is set.
func (p *plan) appendSample(b []byte, which sample) []byte {
	switch p.op {
	case opPointer:
		return p.elem.appendSample(b, which)
	case opArray:
		b = binary.BigEndian.AppendUint32(append(b, msgpcode.Array32), uint32(p.typ.Len()))
		for range p.typ.Len() {
			b = p.elem.appendSample(b, basicSample)
		}
		return b
	case opStruct:
		fields := slices.DeleteFunc(slices.Clone(p.fields), func(f planField) bool { return f.plan.lacksSample() })
		b = appendLongLength(b, msgpcode.Map16, len(fields))
		for _, f := range fields {
			b = f.plan.appendSample(append(b, f.name...), which)
		}
		return b
	case opStringMap, opMap:
		b = p.key.appendSample(append(b, msgpcode.FixedMapLow+1), which)
		return p.elem.appendSample(b, which)
	case opStrings, opSlice:
		if which == basicSample {
			return p.elem.appendSample(append(b, msgpcode.FixedArrayLow+1), which)
		}
		// These elements are neither sorted nor distinct.
		repeated := p.elem.appendSample(nil, basicSample)
		return slices.Concat(b, []byte{msgpcode.FixedArrayLow + 3}, repeated, p.elem.appendSample(nil, which), repeated)
	}
	return p.appendScalarSample(b, which)
}

func (p *plan) appendScalarSample(b []byte, which sample) []byte {
	switch {
	case p.op == opInt && which == lowSample:
		return appendInteger(b, msgpcode.Int8, math.MaxUint64<<(p.typ.Bits()-1), 8)
	case (p.op == opInt || p.op == opUint) && which == highSample:
		return appendInteger(b, msgpcode.Int8, 1<<(p.typ.Bits()-1)-1, 8)
	case p.op == opString && which == lowSample:
		return append(b, msgpcode.FixedStrLow)
	case p.op == opString && which == highSample:
		b, _ = appendString(b, strings.Repeat("Zé,/\\:%$ ", 30), math.MaxInt)
		return b
	}

	n := byte(1 + len(b)%100) // varies among the fields
	switch p.op {
	case opBool:
		return append(b, msgpcode.True)
	case opFloat32:
		return append(b, msgpcode.Float, 0x40, 0, 0, n)
	case opFloat64:
		return append(b, msgpcode.Double, 0x40, 0, 0, 0, 0, 0, 0, n)
	case opString:
		return append(b, msgpcode.FixedStrLow+4, ' ', 'A', 'a', n)
	case opTime:
		return appendTime(b, time.Unix(int64(n), 0))
	case opBytes:
		return append(b, msgpcode.Bin8, 1, n)
	case opByteArray:
		b = binary.BigEndian.AppendUint32(append(b, msgpcode.Bin32), uint32(p.typ.Len()))
		return append(b, bytes.Repeat([]byte{n}, p.typ.Len())...)
	}
	return append(b, n)
}
