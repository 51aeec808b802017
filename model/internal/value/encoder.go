package value

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/vmihailenco/msgpack/v5"
)

// bareKey is the first key of a struct that is stored field by field although it has marshal methods.
// No field can have this name.
const bareKey = ""

// maxSteps limits the recursion of exactEncoder, which can follow pointers without writing anything.
const maxSteps = 10 * maxDepth

// exactEncoder writes the values that the msgpack package would change or reject. It walks the
// irregular parts of a value itself, and leaves the other parts to that package.
type exactEncoder struct {
	w       *limitWriter
	enc     *msgpack.Encoder
	compare comparer
	steps   int  // depth of the recursion
	generic bool // inside an interface, whose reader does not know the type

	needsPrefix bool // a type's decode method would misread the output
}

// encodeExact returns the encoding of v, and reports whether it is known to need exactPrefix.
func encodeExact(v reflect.Value, s *shape) (b []byte, needsPrefix bool, err error) {
	var e exactEncoder
	b, err = e.run(v, s)
	return b, e.needsPrefix, err
}

func (e *exactEncoder) run(v reflect.Value, s *shape) ([]byte, error) {
	return write(nil, func(w *limitWriter, enc *msgpack.Encoder) error {
		e.w, e.enc = w, enc
		return e.value(v, s)
	})
}

// write appends to b the bytes that f writes, within the limits of a value.
func write(b []byte, f func(*limitWriter, *msgpack.Encoder) error) (_ []byte, err error) {
	defer recoverAsError(&err)
	if b == nil {
		b = make([]byte, 0, initialSize)
	}

	w := &limitWriter{b: b, begin: len(b), pos: len(b)}
	enc := msgpack.GetEncoder()
	defer msgpack.PutEncoder(enc)
	enc.Reset(w)
	enc.SetSortMapKeys(true)
	if err := f(w, enc); err != nil {
		return nil, err
	}
	return w.b, w.finish()
}

func (e *exactEncoder) value(v reflect.Value, s *shape) error {
	e.steps++
	if e.steps > maxSteps {
		return errDeep
	}
	defer func() { e.steps-- }()
	isNilable := s.kind == reflect.Interface || s.kind == reflect.Slice || s.kind == reflect.Map
	switch {
	case v.Kind() == reflect.Pointer, v.Kind() == s.kind && isNilable:
		if v.IsNil() {
			return e.enc.EncodeNil()
		}
		if v.Kind() == reflect.Pointer {
			return e.pointee(v.Elem(), s)
		}
	case s.isUnsupported():
		return fmt.Errorf(`values of type %v cannot be stored as msgpack; tag the field msgpack:"-", or set a Codec`, s.typ)
	}
	switch {
	case s.layout.opaque && e.generic && hasOpaqueData(v): // elsewhere, the comparer finds the loss
		return errOpaque(s.typ)
	case s.isPlain() || s.isBytes() || s.layout.opaque || s.typ == reflect.TypeFor[error]():
		return e.delegate(v)
	case s.kind == reflect.Invalid:
		return e.withMethods(v, s)
	case s.kind == reflect.Interface:
		return e.dynamic(v, s)
	case s.kind == reflect.Struct:
		return e.structValue(v, s, false)
	case s.kind == reflect.Map:
		return e.entries(v, s)
	}
	return e.elements(v, s)
}

// pointee writes the value that a pointer points to.
func (e *exactEncoder) pointee(v reflect.Value, s *shape) error {
	if v.Kind() == reflect.Struct && s.isBytesStruct() && marshalsAsNil(v) && e.usesMethods(v, s) {
		return e.enc.EncodeBytes([]byte{})
	}
	return e.value(v, s)
}

// delegate leaves v to the msgpack package.
func (e *exactEncoder) delegate(v reflect.Value) (err error) {
	defer recoverAsError(&err)
	return e.enc.EncodeValue(addressable(v))
}

// withMethods writes a value whose type has marshal methods.
func (e *exactEncoder) withMethods(v reflect.Value, s *shape) error {
	m := &s.methods
	if e.usesMethods(v, s) {
		return e.delegate(v)
	}
	if m.decodes && !e.generic {
		e.needsPrefix = true
	}
	switch m.trust {
	case trustFloat:
		return e.enc.Encode(exactFloatOf(floatOf(v)))
	case trustNever:
		return e.value(m.bareOf(v), m.bare)
	}
	return e.structValue(v, m.bare, !e.generic)
}

// usesMethods reports whether v is left to its marshal methods. That includes values for which they
// return an error, so that the caller gets the error.
func (e *exactEncoder) usesMethods(v reflect.Value, s *shape) bool {
	m := &s.methods
	switch {
	case m.trust == trustAlways, m.trust == trustRegexp:
		return true
	case e.generic && m.encodes && !losesFields(v, s): // no decode method will be called
		return true
	case m.trust == trustNever, m.trust == trustFloat && !fitsText(floatOf(v)):
		return false
	}
	back := reflect.New(v.Type())
	b, err := marshal(v)
	if err == nil {
		err = decodeAs(b, back.Interface(), s, readAsReleased)
	}
	if err != nil {
		// Methods that are promoted through a nil pointer panic.
		return m.trust == trustEmbedding && !errors.As(err, new(panicError))
	}
	return e.compare.same(v, back.Elem(), s, false) == nil
}

// losesFields reports whether v may have promoted marshal methods that leave out some of its data.
func losesFields(v reflect.Value, s *shape) bool {
	bare := s.methods.bare
	if bare == nil || !slices.ContainsFunc(bare.layout.members, func(m member) bool { return promotesMethods(s.typ.Field(m.index)) }) {
		return false
	}
	carrier, ok := promotingField(v)
	i := slices.IndexFunc(bare.layout.members, func(m member) bool { return m.index == carrier })
	if !ok || i < 0 {
		return true
	}
	m := &bare.layout.members[i]
	return losesFields(reflect.Indirect(m.of(v)), m.shape)
}

// dynamic writes the value in an interface, and checks that the interface can take it back.
func (e *exactEncoder) dynamic(v reflect.Value, s *shape) error {
	defer func(generic bool) { e.generic = generic }(e.generic)
	e.generic = true
	begin, in := len(e.w.b), v.Elem()
	inShape := e.compare.shapeOf(in)
	if err := e.value(in, inShape); err != nil {
		return err
	}
	if err := checkPrivate(in, inShape); err != nil {
		return err
	}
	if err := decodeValue(e.w.b[begin:], reflect.New(s.typ).Interface(), s); err != nil {
		if deep := e.w.checkDepth(); deep != nil {
			return deep
		}
		return fmt.Errorf("a value of type %v stored in interface type %v cannot be decoded again: %w; set a Codec", in.Type(), s.typ, err)
	}
	return nil
}

// storedField is a field of a struct, or of a struct that it embeds.
type storedField struct {
	member *member
	value  reflect.Value
}

// structValue writes a struct. If bare is set, it writes bareKey first.
func (e *exactEncoder) structValue(v reflect.Value, s *shape, bare bool) error {
	if s.layout.hidden && !v.IsZero() {
		return errHidden(s.typ)
	}
	// The msgpack package reads any struct from a map, so an array matters only in an interface.
	asArray := s.asArray && e.generic
	fields := e.appendFields(nil, v, s, !asArray)
	var err error
	switch {
	case asArray:
		err = e.enc.EncodeArrayLen(len(fields))
	case bare:
		err = errors.Join(e.enc.EncodeMapLen(len(fields)+1), e.enc.EncodeMulti(bareKey, nil))
	default:
		err = e.enc.EncodeMapLen(len(fields))
	}
	if err != nil {
		return err
	}
	for _, f := range fields {
		if !asArray {
			if err := e.enc.EncodeString(f.member.stored); err != nil {
				return err
			}
		}
		if err := e.value(f.value, f.member.shape); err != nil {
			return withPath(err, ".%s", f.member.name)
		}
	}
	return nil
}

// appendFields appends the fields of v that are written. It flattens embedded structs unless two
// fields would have the same name. If omit is set, it applies the omitempty option.
func (e *exactEncoder) appendFields(fields []storedField, v reflect.Value, s *shape, omit bool) []storedField {
	for i := range s.layout.members {
		m := &s.layout.members[i]
		f := m.of(v)
		indirect := f.Kind() == reflect.Pointer || f.Kind() == reflect.Interface
		omitEmpty := omit && m.omitEmpty
		hidden := m.embedded && m.shape.layout.hidden
		switch {
		case indirect && f.IsNil():
			if m.embedded || omitEmpty {
				continue
			}
		case m.embedded && !s.layout.clashes && !hidden:
			n := len(fields)
			// A pointer that has no fields to write is written by name, so that it is not read as nil.
			fields = e.appendFields(fields, reflect.Indirect(f), m.shape, omit)
			if len(fields) > n || !indirect {
				continue
			}
		case !indirect && (omitEmpty || hidden) && e.compare.isEmpty(f, m.shape):
			continue
		}
		fields = append(fields, storedField{m, f})
	}
	return fields
}

func (e *exactEncoder) elements(v reflect.Value, s *shape) error {
	if err := e.enc.EncodeArrayLen(v.Len()); err != nil {
		return err
	}
	for i := range v.Len() {
		if err := e.value(v.Index(i), s.elem); err != nil {
			return withPath(err, "[%d]", i)
		}
	}
	return nil
}

func (e *exactEncoder) entries(v reflect.Value, s *shape) error {
	entries, err := sortedEntries(v, s, e.steps)
	if err == nil {
		err = e.enc.EncodeMapLen(len(entries))
	}
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err = e.value(entry.key, s.key); err == nil {
			err = e.value(entry.value, s.elem)
		}
		if err != nil {
			return withPath(err, "[%v]", entry.key)
		}
	}
	return nil
}

type mapEntry struct {
	key, value reflect.Value
	encoded    []byte // encoding of key
}

// sortedEntries returns the entries of the map v, sorted by the encodings of their keys. steps is the
// depth of the caller's recursion.
func sortedEntries(v reflect.Value, s *shape, steps int) ([]mapEntry, error) {
	entries := make([]mapEntry, 0, v.Len())
	keys := exactEncoder{steps: steps}
	for key, value := range v.Seq2() { // order: sorted below
		b, err := keys.run(key, s.key)
		if err != nil {
			return nil, withPath(err, "%s", "[key]")
		}
		entries = append(entries, mapEntry{key, value, b})
	}
	slices.SortFunc(entries, func(a, b mapEntry) int { return bytes.Compare(a.encoded, b.encoded) })
	return entries, nil
}
