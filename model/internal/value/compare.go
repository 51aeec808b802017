package value

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

var (
	errDiffers = errors.New("the value would read back differently; set a Codec")
	errKeys    = errors.New("the keys of the map would not read back as distinct keys; set a Codec")
)

func errHidden(t reflect.Type) error {
	return fmt.Errorf(`%v has no exported fields to store, so its data would be lost; `+
		`export the fields, add marshal methods, tag it msgpack:"-", or set a Codec`, t)
}

func errOpaque(t reflect.Type) error {
	return fmt.Errorf("%v is an opaque protobuf message, so none of its data would be stored; set a Codec", t)
}

// comparer checks that a value reads back as it was written, apart from the differences that the
// manual lists. In its methods, v is the written value and back is the decoded one.
type comparer struct {
	// trustInterfaces is set for the output of exactEncoder, which checks interfaces itself.
	trustInterfaces bool
	dynamic         shapeCache // shapes of the types found in interfaces

	uniqueNames bool // the value is in the third form, in which no two fields share a name
	shadowing   bool // the current part is inside a field that may get another field's value
}

// readsBack returns an error unless b decodes as v. A value without exactPrefix must also do so on a
// released node.
func (c *comparer) readsBack(b []byte, v reflect.Value, s *shape) (err error) {
	defer recoverAsError(&err)
	back := reflect.New(v.Type())
	if err := decodeAs(b, back.Interface(), s, readAsReleased); err != nil {
		return err
	}
	return c.same(v, back.Elem(), s, false)
}

// shapeOf returns the shape of a value in an interface.
func (c *comparer) shapeOf(v reflect.Value) *shape {
	if c.dynamic == nil {
		c.dynamic = make(shapeCache)
	}
	return c.dynamic.of(v.Type())
}

// same returns an error unless back is the same as v. If omitEmpty is set, they are fields tagged
// omitempty, so an empty value is the same as nil.
func (c *comparer) same(v, back reflect.Value, s *shape, omitEmpty bool) error {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		switch {
		case v.IsNil() || back.IsNil():
			return differsUnless(back.IsNil() && c.readsAsNil(v, s, omitEmpty))
		case v.Kind() == reflect.Interface:
			return c.sameInterface(v, back)
		}
		return c.same(v.Elem(), back.Elem(), s, false)
	case reflect.Slice, reflect.Map:
		if omitEmpty && v.Len() == 0 && back.Len() == 0 {
			return nil
		}
	}
	switch s.kind {
	case reflect.Invalid:
		return c.sameByMethods(v, back, s)
	case reflect.Struct:
		return c.sameStruct(v, back, s, nil)
	case reflect.Slice, reflect.Array:
		return c.sameElements(v, back, s)
	case reflect.Map:
		return c.sameMap(v, back, s)
	case reflect.Float32, reflect.Float64:
		f, fBack := v.Float(), back.Float()
		bothNaN := math.IsNaN(f) && math.IsNaN(fBack)
		return differsUnless(f == fBack || bothNaN)
	case reflect.Func:
		return differsUnless(v.IsNil())
	}
	return differsUnless(v.Equal(back))
}

func differsUnless(same bool) error {
	if same {
		return nil
	}
	return errDiffers
}

// isEmpty reports whether a field tagged omitempty reads back correctly when it is left out.
func (c *comparer) isEmpty(v reflect.Value, s *shape) bool {
	return c.same(v, reflect.Zero(v.Type()), s, true) == nil
}

// readsAsNil reports whether the pointer or interface v may read back as nil.
func (c *comparer) readsAsNil(v reflect.Value, s *shape, omitEmpty bool) bool {
	if v.IsNil() {
		return true
	}
	in := v.Elem()
	if v.Kind() == reflect.Interface {
		s = c.shapeOf(in)
	}
	switch {
	case omitEmpty && (v.Kind() == reflect.Interface || hasIsZero(v.Type())):
		if in.Kind() == reflect.Pointer {
			return c.readsAsNil(in, s, true)
		}
		return c.isEmpty(in, s)
	case in.Kind() == reflect.Pointer || in.Kind() == reflect.Interface:
		return c.readsAsNil(in, s, false)
	case s.kind == reflect.Invalid:
		return (v.Kind() == reflect.Interface || !s.isBytesStruct()) && marshalsAsNil(in) && c.isEmpty(in, s)
	}
	return (s.kind == reflect.Slice || s.kind == reflect.Map) && in.IsNil()
}

// sameInterface compares interfaces that are not nil. Their contents read back as other types, so it
// checks instead that the encoding would have been enough to restore the original type.
func (c *comparer) sameInterface(v, back reflect.Value) error {
	if v.Type() == reflect.TypeFor[error]() {
		return differsUnless(v.Interface().(error).Error() == back.Interface().(error).Error())
	}
	if c.trustInterfaces || isGeneric(v.Interface()) {
		return nil
	}
	in := v.Elem()
	s := c.shapeOf(in)
	if err := checkPrivate(in, s); err != nil || !s.has.irregular {
		return err
	}
	b, err := encode(nil, in.Interface())
	if err != nil {
		return err
	}
	return c.readsBack(b, in, s)
}

// sameStruct compares the members of a struct for which skip, which may be nil, returns false.
func (c *comparer) sameStruct(v, back reflect.Value, s *shape, skip func(*member) bool) error {
	if s.layout.opaque {
		if hasOpaqueData(v) && !hasOpaqueData(back) { // a registered codec may have kept the data
			return errOpaque(s.typ)
		}
		return nil
	}
	if s.layout.hidden && !v.IsZero() && !reflect.DeepEqual(v.Interface(), back.Interface()) {
		return errHidden(s.typ)
	}
	for i := range s.layout.members {
		m := &s.layout.members[i]
		if skip != nil && skip(m) {
			continue
		}
		if err := c.sameMember(m.of(v), m.of(back), m); err != nil {
			return withPath(err, ".%s", m.name)
		}
	}
	return nil
}

func (c *comparer) sameMember(v, back reflect.Value, m *member) error {
	if m.embedded && v.Kind() == reflect.Pointer && v.IsNil() && !back.IsNil() {
		v = reflect.New(m.shape.typ) // reads back as a pointer to the zero value
	}

	if m.shadows && !c.uniqueNames && !c.shadowing {
		c.shadowing = true
		defer func() { c.shadowing = false }()
	}
	return c.same(v, back, m.shape, m.omitEmpty)
}

func (c *comparer) sameElements(v, back reflect.Value, s *shape) error {
	onlyOneIsNil := s.kind == reflect.Slice && v.IsNil() != back.IsNil()
	if v.Len() != back.Len() || onlyOneIsNil {
		return errDiffers
	}
	if s.isBytes() {
		return differsUnless(bytes.Equal(addressable(v).Bytes(), addressable(back).Bytes()))
	}
	for i := range v.Len() {
		if err := c.same(v.Index(i), back.Index(i), s.elem, false); err != nil {
			return withPath(err, "[%d]", i)
		}
	}
	return nil
}

func (c *comparer) sameMap(v, back reflect.Value, s *shape) error {
	if v.IsNil() != back.IsNil() {
		return errDiffers
	}
	if v.Len() != back.Len() {
		return errKeys
	}
	if !s.hasSimpleKeys() {
		return c.sameEntries(v, back, s)
	}
	for entry := v.MapRange(); entry.Next(); { // order: any difference is enough
		key, value := entry.Key(), entry.Value()
		valueBack := back.MapIndex(key)
		if !valueBack.IsValid() {
			return errKeys
		}
		if err := c.same(value, valueBack, s.elem, false); err != nil {
			return withPath(err, "[%v]", key)
		}
	}
	return nil
}

// sameEntries compares maps whose keys may not read back equal under ==, such as times and pointers.
// It pairs up the entries by the encodings of the keys as they read back.
func (c *comparer) sameEntries(v, back reflect.Value, s *shape) error {
	unmatched, err := sortedEntries(back, s, 0)
	if err != nil {
		return err
	}
	byKey := make(map[string][]mapEntry, len(unmatched))
	for _, e := range unmatched {
		byKey[string(e.encoded)] = append(byKey[string(e.encoded)], e)
	}
	for entry := v.MapRange(); entry.Next(); { // order: any difference is enough
		key, value := entry.Key(), entry.Value()
		id, err := encodeAsRead(key, s.key)
		if err != nil {
			return err
		}
		err = errKeys
		candidates := byKey[string(id)] // several only for pointers and NaNs
		i := slices.IndexFunc(candidates, func(e mapEntry) bool {
			if err = c.same(key, e.key, s.key, false); err == nil {
				err = c.same(value, e.value, s.elem, false)
			}
			return err == nil
		})
		if i < 0 {
			return withPath(err, "[%v]", key)
		}
		byKey[string(id)] = slices.Delete(candidates, i, i+1)
	}
	return nil
}

// encodeAsRead returns the encoding of the value that v reads back as.
func encodeAsRead(v reflect.Value, s *shape) ([]byte, error) {
	b, _, err := encodeExact(v, s)
	if err != nil {
		return nil, err
	}
	back := reflect.New(v.Type()).Elem()
	if err := walk(b, back, s, readExact); err != nil {
		return nil, err
	}
	b, _, err = encodeExact(back, s)
	return b, err
}

// sameByMethods compares values of a type that has marshal methods.
func (c *comparer) sameByMethods(v, back reflect.Value, s *shape) error {
	if s.typ == reflect.TypeFor[time.Time]() {
		return differsUnless(v.Interface().(time.Time).Equal(back.Interface().(time.Time)))
	}
	m := &s.methods
	switch m.trust {
	case trustNever:
		return c.same(m.bareOf(v), m.bareOf(back), m.bare, false)
	case trustFloat:
		f, fBack := floatOf(v), floatOf(back)
		sameValue := f.Cmp(fBack) == 0 && f.Signbit() == fBack.Signbit()
		sameRounding := f.Prec() == fBack.Prec() && f.Mode() == fBack.Mode()
		return differsUnless(sameValue && (fitsText(f) || sameRounding))
	case trustURL:
		return c.sameURL(v, back, m.bare)
	case trustRegexp:
		const mode = "longest" // no method reveals it
		if f := v.FieldByName(mode); f.IsValid() && f.Bool() != back.FieldByName(mode).Bool() {
			return errDiffers
		}
	case trustEmbedding:
		if carrier, ok := promotingField(back); ok {
			// The struct may declare methods that round an embedded time, as a date type does.
			skip := func(in *member) bool { return in.index == carrier && in.shape.typ == reflect.TypeFor[time.Time]() }
			if err := c.sameStruct(v, back, m.bare, skip); err != nil {
				return err
			}
		}
	}

	// The methods decide what the value is, provided that they were called, and that the data of
	// another field with the same name did not change the result.
	if back.IsZero() {
		return differsUnless(v.IsZero() || marshalsAsZero(v, s))
	}
	return differsUnless(!c.shadowing || readsAloneAs(v, back, s))
}

// readsAloneAs reports whether storing v outside its struct and reading it would also produce back.
// The type of v has marshal methods.
func readsAloneAs(v, back reflect.Value, s *shape) bool {
	b, err := marshal(v)
	if err != nil {
		return false
	}
	if again, err := marshal(back); err == nil && bytes.Equal(b, again) {
		return true
	}

	alone := reflect.New(v.Type())
	err = decodeAs(b, alone.Interface(), s, readAsReleased)
	return err == nil && reflect.DeepEqual(alone.Elem().Interface(), back.Interface())
}

func marshalsAsNil(v reflect.Value) bool {
	b, err := marshal(v)
	return err == nil && bytes.Equal(b, []byte{msgpcode.Nil})
}

// marshalsAsZero reports whether the marshal methods of v treat it as the zero value.
func marshalsAsZero(v reflect.Value, s *shape) bool {
	b, err := marshal(v)
	if err != nil {
		return false
	}
	back := reflect.New(v.Type())
	if decodeAs(b, back.Interface(), s, readAsReleased) == nil && back.Elem().IsZero() {
		return true
	}
	zero, err := marshal(reflect.Zero(v.Type()))
	return err == nil && bytes.Equal(b, zero)
}

// sameURL compares two values of type url.URL. Their raw fields are only hints for escaping.
func (c *comparer) sameURL(v, back reflect.Value, bare *shape) error {
	text := func(v reflect.Value) string { return addressable(v).Addr().Interface().(fmt.Stringer).String() }
	if text(v) != text(back) {
		return errDiffers
	}
	return c.sameStruct(v, back, bare, func(m *member) bool {
		return m.name == "RawPath" || m.name == "RawFragment" || m.name == "User" // covered by the text
	})
}

// marshal returns the msgpack package's encoding of v. Unlike encode, it can call the methods of a
// pointer to v.
func marshal(v reflect.Value) ([]byte, error) {
	return write(nil, func(_ *limitWriter, enc *msgpack.Encoder) error { return enc.EncodeValue(addressable(v)) })
}
