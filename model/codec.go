package model

import (
	"errors"
	"reflect"
)

// Codec encodes and decodes the values of a handle. Implementations must be safe for concurrent
// use.
type Codec[V any] interface {
	// Append appends the encoding of v to b and returns the extended slice.
	Append(b []byte, v V) ([]byte, error)
	// Decode returns the value encoded in b. It must not retain or modify b.
	Decode(b []byte) (V, error)
}

// codecOf returns a handle's own codec or, if it has none, one that stores []byte and string
// as they are and everything else as msgpack. What it decodes never changes: it is of updates.
// An error says that the type has no values that could be stored.
func codecOf[V any](own Codec[V]) (Codec[V], error) {
	if own != nil {
		return own, nil
	}
	for _, c := range []any{bytesCodec{}, stringCodec{}} {
		if c, ok := c.(Codec[V]); ok {
			return c, nil
		}
	}
	s := shapeOf(reflect.TypeFor[V]())
	return msgpackCodec[V]{s}, s.check()
}

// The Kind of a value says how it is encoded, so that a string is not taken for a number that
// has the same bytes. A value with neither has a Codec of the program's own, or was written by a
// release that said nothing.
const (
	kindPlain   Kind = 1 // the bytes of a []byte or string
	kindMsgpack Kind = 2
)

// kindOf returns the Kind of values that a codec encodes.
func kindOf(codec any) Kind {
	if c, ok := codec.(interface{ kind() Kind }); ok {
		return c.kind()
	}
	return 0
}

// decodeOf decodes the value of an update that is not of another Kind than the codec's.
func decodeOf[V any](codec Codec[V], kind Kind, u *Update) (v V, err error) {
	if u.Kind != kind && u.Kind != 0 && kind != 0 {
		if kind == kindPlain {
			return v, errNotPlain
		}
		return v, errPlain
	}
	if v, err = codec.Decode(u.Value); err != nil {
		var zero V
		return zero, err
	}
	return v, nil
}

var (
	errPlain    = errors.New("the value was written as a string or []byte, but the handle has a different type")
	errNotPlain = errors.New("the handle expects a string or []byte, but the value was written as a different type")
)

// aliaser is a Codec whose encoding of a value is the value's own bytes.
type aliaser[V any] interface {
	// alias returns v's bytes without copying them.
	alias(v V) []byte
}

type bytesCodec struct{}

func (bytesCodec) kind() Kind { return kindPlain }

func (bytesCodec) alias(v []byte) []byte { return v }

func (bytesCodec) Append(b []byte, v []byte) ([]byte, error) { return append(b, v...), nil }

func (bytesCodec) Decode(b []byte) ([]byte, error) { return append([]byte{}, b...), nil }

type stringCodec struct{}

func (stringCodec) kind() Kind { return kindPlain }

func (stringCodec) alias(v string) []byte { return bytesOf(v) }

func (stringCodec) Append(b []byte, v string) ([]byte, error) { return append(b, v...), nil }

// Decode copies nothing.
func (stringCodec) Decode(b []byte) (string, error) { return aliasOf(b), nil }

type msgpackCodec[V any] struct{ shape *shape }

func (msgpackCodec[V]) kind() Kind { return kindMsgpack }

// Append gives equal values equal bytes. It returns an error for a value that would not read back.
func (c msgpackCodec[V]) Append(b []byte, v V) ([]byte, error) {
	if c.shape.isPlain() {
		return encode(b, v)
	}
	return c.appendChecked(b, v)
}

// appendChecked is separate from Append so that v escapes to the heap only here.
func (c msgpackCodec[V]) appendChecked(b []byte, v V) ([]byte, error) {
	return appendValue(b, reflect.ValueOf(&v).Elem(), c.shape)
}

// Decode reads integers itself: what msgpack needs for one takes longer than all else that
// a read does.
func (c msgpackCodec[V]) Decode(b []byte) (V, error) {
	var v V
	if ok, err := decodeInteger(b, &v); ok {
		return v, err
	}
	return c.decode(b)
}

func (c msgpackCodec[V]) decode(b []byte) (V, error) {
	var v V
	if err := decodeValue(b, &v, c.shape); err != nil {
		var zero V
		return zero, err
	}
	return v, nil
}
