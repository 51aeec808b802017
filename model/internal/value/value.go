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
// Together they are the general decoder.
//
// # Fast paths
//
// The msgpack package would dominate the cost of most calls, so a type may have these plans:
//
//   - A direct plan reads and writes a whole value without that package. It is for plain types that
//     consist of structs and built-in types, and show no sign of a registered codec.
//   - A mixed plan reads the other types, and values with unknown fields. It walks structs and some
//     containers, and delegates the rest to the general decoder. The msgpack package writes those
//     types, so both the encoder and the decoder of a registered codec run.
//   - A verifying plan is a variant of the mixed plan that checks the first form of an irregular
//     value, and decodes only the parts that need it.
//
// # Cost of writes
//
// Types that contain interfaces, marshal methods (except those of time.Time), or embedded pointers
// are slower to write, because each write checks that the value reads back. The check usually
// decodes only three kinds of fields: types with marshal methods, named types other than structs,
// and interfaces that hold more than JSON-like data. It compares the other fields directly with
// their encoded bytes. It decodes the whole value if the type contains msgpack methods, embedded
// pointers, repeated field names, or a struct with only unexported fields.
//
// A type with JSON, gob, or YAML methods is also slower to write if it has unexported fields other
// than locks, because each write calls those methods to find out whether the fields hold data.
//
// # Cost of reads
//
// Reads are fastest for simple types, which have a direct plan. These consist of structs, pointers,
// slices, arrays, predeclared types other than interfaces, time.Time, time.Duration,
// map[string]string, and map[string]bool, and have no marshal methods, embedded pointers, or
// recursion.
//
// In other types, such as a struct with an enum, and in values with unknown fields, the msgpack
// package reads most fields, one at a time. That costs most for long slices of numbers or times,
// for named slice and map types, and for maps with named key types. So []User reads much faster
// than a type Users []User.
//
// Reads are slowest for the fields that follow one with a DecodeMsgpack method, and for values
// whose fields are reordered, read by an alias, or interned. An unmarshal method may then run
// twice.
package value

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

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
type Codec[V any] struct {
	Type Type

	// Spare, if set, keeps a variable that Append reuses, because reflection would move each value
	// to the heap. The caller supplies an atomic.Value, for the same reason as an [OnceFunc].
	Spare interface{ Swap(new any) (old any) }
}

// Type is the part of a [Codec] that is not generic.
type Type struct {
	typ   reflect.Type
	shape *shape

	// The plans are made on first use, so that a program can register codecs after it attaches a
	// handle. Each may be nil.
	direct, mixed, verifying func() *plan
}

// NewCodec returns the codec for V, and an error if no value of that type can be stored.
func NewCodec[V any](once OnceFunc) (*Codec[V], error) {
	c := new(Codec[V])
	return c, c.Type.init((*V)(nil), once)
}

func (c *Type) init(pointer any, once OnceFunc) error {
	c.typ = reflect.TypeOf(pointer).Elem()
	c.shape = shapeOf(c.typ)
	c.direct = cached(once, func() *plan { return newDirectPlan(c.typ, c.shape) })
	c.mixed = cached(once, func() *plan { return newMixedPlan(c.typ, c.shape) })
	c.verifying = cached(once, func() *plan { return newVerifyingPlan(c.typ, c.shape) })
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

// IsRegular reports whether this is a regular type, whose values read back without conversion.
func (c *Type) IsRegular() bool { return !c.shape.has.irregular }

// Append appends the encoding of v to b. It returns an error if v would not read back correctly.
// Equal values have equal encodings, unless their type has both interfaces and msgpack methods.
func (c *Codec[V]) Append(b []byte, v V) ([]byte, error) {
	// In these cases, a method of the value may run, and keep its receiver.
	if c.Spare == nil || c.Type.direct() == nil || c.Type.shape.has.suspect {
		return c.Type.append(b, new(v))
	}

	onHeap, _ := c.Spare.Swap((*V)(nil)).(*V)
	if onHeap == nil {
		onHeap = new(V)
	}
	*onHeap = v
	b, err := c.Type.append(b, onHeap)

	var zero V
	*onHeap = zero // so that the spare keeps nothing in memory
	c.Spare.Swap(onHeap)
	return b, err
}

func (c *Type) append(b []byte, pointer any) ([]byte, error) {
	v := reflect.ValueOf(pointer).Elem()
	all, err := c.appendStoredParts(b, v)
	if err != nil {
		return nil, err
	}
	if err := checkPrivate(v, c.shape); err != nil {
		return nil, &storeError{c.typ, err}
	}
	return all, nil
}

func (c *Type) appendStoredParts(b []byte, v reflect.Value) ([]byte, error) {
	if p := c.direct(); p != nil {
		if cap(b)-len(b) < p.zeroSize {
			b = slices.Grow(b, 2*p.zeroSize) // enough for most values
		}
		if all, ok := p.append(b, v, len(b)+maxSize); ok {
			return all, nil
		}
	}

	if c.shape.isPlain() {
		return encode(b, v.Interface())
	}
	if p := c.verifying(); p != nil {
		return appendVerified(b, v, c.shape, p.sortAndVerify)
	}
	return appendValue(b, v, c.shape)
}

// Decode returns the value encoded in b. Strings in the result may alias b, which must therefore
// never change.
func (c *Codec[V]) Decode(b []byte) (V, error) {
	var v V
	if ok, err := decodeScalar(b, &v); ok {
		return v, err
	}

	onHeap := new(V) // so that v does not escape
	if err := c.Type.decode(b, onHeap); err != nil {
		return v, err
	}
	return *onHeap, nil
}

func (c *Type) decode(b []byte, pointer any) error {
	v := reflect.ValueOf(pointer).Elem()
	if p := c.direct(); p != nil {
		if p.readDirect(b, v) {
			return nil
		}
		v.SetZero()
	}

	if p := c.mixed(); p != nil {
		if p.readMixed(b, v) {
			return nil
		}
		v.SetZero()
	}
	return decodeValue(b, pointer, c.shape)
}

// AppendIdentity appends a canonical form of stored, which is the same for all values that read as
// equal. That form is the output of Append, except that maps are sorted even where Append leaves
// them unsorted for compatibility. If stored cannot be decoded, it is appended unchanged.
func (c *Type) AppendIdentity(b, stored []byte) ([]byte, error) {
	v := reflect.New(c.typ)
	if c.decode(stored, v.Interface()) != nil {
		return append(b, stored...), nil
	}

	// Append would decode an irregular value again to check it. If the value encodes to the stored
	// bytes, it is known to read back.
	if c.shape.has.irregular && !c.shape.has.walked && !c.shape.has.recursive {
		if all, err := encode(b, v.Elem().Interface()); err == nil {
			sortMaps(all[len(b):], c.shape)
			if bytes.Equal(all[len(b):], stored) {
				return all, nil
			}
		}
	}

	all, err := c.append(b, v.Interface())
	if err == nil && c.shape.has.multiValue && c.shape.has.interfaces {
		encoded := bytes.TrimPrefix(all[len(b):], []byte{exactPrefix})
		if values, _ := (&scanner{b: encoded}).all(nil); values == 1 {
			mapSorter{encoded}.value(0, c.shape)
		}
	}
	return all, err
}

// appendValue appends the encoding of v, whose shape is s, or returns why v would not read back.
func appendValue(b []byte, v reflect.Value, s *shape) ([]byte, error) {
	return appendVerified(b, v, s, sortAndVerify)
}

// appendVerified is like appendValue, but sorts and checks the first form with verify.
func appendVerified(b []byte, v reflect.Value, s *shape, verify func([]byte, reflect.Value, *shape) error) ([]byte, error) {
	if !s.has.recursive {
		all, err := encode(b, v.Interface())
		if exceedsLimit(err) {
			return nil, err
		}
		if err == nil && verify(all[len(b):], v, s) == nil {
			return all, nil
		}
	}
	exact, err := exactForm(v, s)
	if err != nil {
		return nil, &storeError{v.Type(), err}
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
	c.uniqueNames = true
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
			normalize(reflect.ValueOf(v).Elem(), s, mode)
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

// storeError explains why a value would not read back.
type storeError struct {
	typ reflect.Type
	err error
}

func (e *storeError) Error() string { return fmt.Sprintf("cannot store %v: %v", e.typ, e.err) }

func (e *storeError) Unwrap() error { return e.err }

// Redacted is like Error, but quotes no part of the value, such as a map key or the error of a
// marshal method. Package sealed calls it.
func (e *storeError) Redacted() string {
	part := "the value"
	if in, ok := e.err.(*pathError); ok && in.path[0] == '.' { //nolint:errorlint // as in withPath
		fields, _, _ := strings.Cut(in.path[1:], "[")
		part = "field " + fields
	}
	return fmt.Sprintf("cannot store %v: %s would not read back as written; set a Codec", e.typ, part)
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
