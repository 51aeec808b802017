// Package value encodes Go values as msgpack, and guarantees that they read back as written. It is
// the default codec of package model.
//
// The msgpack package silently loses parts of some values, such as the other fields of a struct that
// embeds a time.Time, and rejects others that could be stored. But its output is what released nodes
// read, and set elements are identified by their bytes. So a value is stored in the first of three
// forms that reads back correctly:
//
//  1. The output of the msgpack package.
//  2. The output of exactEncoder, if the msgpack package can decode it. Released nodes read it too.
//  3. exactPrefix and the output of exactEncoder, which released nodes cannot read.
//
// Most types are regular (see traits). Their values always take the first form, unchecked.
//
// Encoded values come from the network, so they are validated before they are decoded. They may also
// have been written with another version of the type. The msgpack package decodes a value only after
// a scanner has found nothing in it that the package would misread. Otherwise, decoder walks it.
// Together they are the general decoder. directDecoder and mixedDecoder are fast paths before it.
package value

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"unsafe"

	"github.com/vmihailenco/msgpack/v5"
)

// exactPrefix starts a value in the third form. It is the one code that msgpack never uses, so a
// released node finds the value undecodable and cannot misread it.
const exactPrefix = 0xc1

// ErrMalformed indicates that bytes are not a valid encoding.
var ErrMalformed = errors.New("msgpack: malformed value")

// Codec encodes and decodes values of type V. It is safe for concurrent use.
//
// It has only two methods, because a program compiles each of them for every V.
type Codec[V any] struct{ Type Type }

// Type is the part of a [Codec] that is not generic.
type Type struct {
	typ     reflect.Type
	shape   *shape
	direct  *directDecoder // may be nil
	mixed   *mixedDecoder  // may be nil
	encoder *directEncoder // may be nil
}

// NewCodec returns the codec for V, and an error if no value of that type can be stored.
func NewCodec[V any]() (*Codec[V], error) {
	c := new(Codec[V])
	return c, c.Type.init((*V)(nil))
}

func (c *Type) init(pointer any) error {
	c.typ = reflect.TypeOf(pointer).Elem()
	c.shape = shapeOf(c.typ)
	return c.shape.check()
}

// OnceFunc returns a function that caches the result of f and is safe for concurrent use. Concurrent
// first calls may each call f, so f must not modify shared state. The caller supplies it, because
// this package has no shared state of its own.
type OnceFunc func(f func() any) func() any

// cached applies once to a function with a typed result.
func cached[T any](once OnceFunc, f func() T) func() T {
	get := once(func() any { return f() })
	return func() T { return get().(T) }
}

// UseDirect makes a new codec encode and decode the common forms of a regular type in one pass, and
// decode the regular parts of other types in the same way. The results are the same.
func (c *Type) UseDirect(once OnceFunc) {
	c.direct = newDirectDecoder(c.typ, c.shape, once)
	c.mixed = newMixedDecoder(c.typ, c.shape, c.direct != nil, once)
	if c.direct != nil {
		c.encoder = newDirectEncoder(c.direct.plan, c.shape, once)
	}
}

// Append appends the encoding of v to b. Equal values have equal encodings. It returns an error if
// v would not read back correctly.
func (c *Codec[V]) Append(b []byte, v V) ([]byte, error) {
	t := &c.Type
	if t.encoder != nil {
		if all, ok := t.encoder.append(b, unsafe.Pointer(&v)); ok {
			return all, nil
		}
	}
	if t.shape.isPlain() {
		return encode(b, v)
	}
	onHeap := v // so that v does not escape
	return t.appendChecked(b, &onHeap)
}

func (c *Type) appendChecked(b []byte, pointer any) ([]byte, error) {
	return appendValue(b, reflect.ValueOf(pointer).Elem(), c.shape)
}

// Decode returns the value encoded in b. It has fast paths for integers and for the common forms
// of regular types, because the msgpack package would otherwise dominate the cost of a read.
//
// Strings in the result may alias b, which must therefore never change.
func (c *Codec[V]) Decode(b []byte) (V, error) {
	var v V
	if ok, err := decodeInteger(b, &v); ok {
		return v, err
	}
	if d := c.Type.direct; d != nil && d.decode(b, unsafe.Pointer(&v)) {
		return v, nil
	}
	onHeap := new(V) // so that v does not escape
	if d := c.Type.mixed; d != nil && d.usable() {
		// onHeap is on the heap because it escapes through decodeValue.
		if d.decode(b, unsafe.Pointer(onHeap)) {
			return *onHeap, nil
		}
		var zero V
		*onHeap = zero
	}
	if err := decodeValue(b, onHeap, c.Type.shape); err != nil {
		var zero V
		return zero, err
	}
	return *onHeap, nil
}

// appendValue appends the encoding of v, whose shape is s, or returns why v would not read back.
func appendValue(b []byte, v reflect.Value, s *shape) ([]byte, error) {
	if !s.has.recursive {
		all, err := encode(b, v.Interface())
		if exceedsLimit(err) {
			return nil, err
		}
		if err == nil && sortAndVerify(all[len(b):], v, s) == nil {
			return all, nil
		}
	}
	exact, err := exactForm(v, s)
	if err != nil {
		return nil, fmt.Errorf("cannot store %v: %w", v.Type(), err)
	}
	return append(b, exact...), nil
}

func exceedsLimit(err error) bool { return errors.Is(err, tooLargeError{}) || errors.Is(err, errDeep) }

// exactForm returns v in the second or third form.
func exactForm(v reflect.Value, s *shape) ([]byte, error) {
	b, needsPrefix, err := encodeExact(v, s)
	if err != nil {
		return nil, err
	}
	sortMaps(b, s)
	c := comparer{trustInterfaces: true}
	if !needsPrefix && !s.has.recursive && c.readsBack(b, v, s) == nil {
		return b, nil
	}
	b = slices.Insert(b, 0, exactPrefix)
	return b, c.readsBack(b, v, s)
}

// encode appends the msgpack package's encoding of v. The keys of maps may be in any order.
func encode(b []byte, v any) ([]byte, error) {
	return write(b, func(_ *limitWriter, enc *msgpack.Encoder) error { return enc.Encode(v) })
}

// sortAndVerify sorts the maps in b, the output of encode for v, so that equal values have equal
// bytes. It returns an error if b would not read back as v.
func sortAndVerify(b []byte, v reflect.Value, s *shape) error {
	if s.has.interfaces && (s.kind != reflect.Interface || s.typ.NumMethod() == 0) && isGeneric(v.Interface()) {
		return nil
	}
	sortMaps(b, s)
	if !s.has.irregular {
		return nil
	}
	return new(comparer).readsBack(b, v, s)
}

// decodeValue decodes a value in any form into the variable that v points to, whose shape is s.
func decodeValue(b []byte, v any, s *shape) error { return decodeAs(b, v, s, readMsgpack) }

// decodeAs is like decodeValue, but reads the first two forms in the given mode.
func decodeAs(b []byte, v any, s *shape, mode readMode) (err error) {
	defer recoverAsError(&err)
	switch {
	case len(b) > 0 && b[0] == exactPrefix:
		b = b[1:]
		mode = readExact
	case s.has.recursive:
		mode = readExact
	case !s.has.walked:
		hasTimes, err := unmarshal(b, v, s)
		decodedTimes := hasTimes && s.has.times
		if err == nil && (decodedTimes || s.has.interfaces) {
			normalize(reflect.ValueOf(v).Elem(), s)
		}
		if !errors.Is(err, errMisread) {
			return err
		}
	}
	return walk(b, reflect.ValueOf(v).Elem(), s, mode)
}

// panicError is a panic during encoding or decoding.
type panicError struct{ value any }

func (p panicError) Error() string { return fmt.Sprintf("msgpack: %v", p.value) }

// recoverAsError converts a panic into an error. The bytes come from the network, and a method of a
// user's type, or an unhashable key of a map[any]any, can panic.
func recoverAsError(err *error) {
	if p := recover(); p != nil {
		*err = panicError{p}
	}
}

// pathError is an error in a part of a value.
type pathError struct {
	path string // in Go syntax, such as .Items[2].Name
	err  error
}

func (e *pathError) Error() string {
	if e.path[0] == '.' {
		return fmt.Sprintf("field %s: %v", e.path[1:], e.err)
	}
	return fmt.Sprintf("%s: %v", e.path, e.err)
}

func (e *pathError) Unwrap() error { return e.err }

// withPath adds one step to the front of the path of err, which is not nil.
func withPath(err error, format string, step any) error {
	const maxPath = 200
	if exceedsLimit(err) { // not the fault of the part that was being written
		return err
	}
	path := fmt.Sprintf(format, step)
	if inner, ok := err.(*pathError); ok { //nolint:errorlint // a wrapped path belongs to another value
		path, err = path+inner.path, inner.err
	}
	if len(path) > maxPath {
		path = path[:maxPath] + "..."
	}
	return &pathError{path, err}
}
