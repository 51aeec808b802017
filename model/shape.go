package model

import (
	"encoding"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/vmihailenco/msgpack/v5"
)

// shape is what a type's values look like in msgpack, as the package of that name writes and
// reads them. Of a type that encodes itself nothing is known: its kind is Invalid. A pointer
// has the shape of what it points to.
type shape struct {
	typ    reflect.Type
	kind   reflect.Kind
	key    *shape            // of a map
	elem   *shape            // of a map, slice or array
	fields []shapeField      // of a struct, in order
	names  map[string]*shape // of the fields, by what they are called in msgpack
	sorted bool              // the msgpack package sorts the keys of such a map

	// What there is in it, or further in.
	numbers    bool // for which a stored one may be too large
	unordered  bool // maps with keys that the msgpack package does not sort
	interfaces bool
	foreign    bool // types that encode themselves, in whatever way
	hidden     bool // structs of which all fields are unexported
	times      bool
	several    bool // types that may encode themselves as more than one value
}

type shapeField struct {
	name   string // in Go
	stored string // in msgpack
	index  []int
	shape  *shape
}

// shapes are those of types, and of all types in them.
type shapes map[reflect.Type]*shape

// generic are the shapes of what is in an interface most often. Nobody changes them.
var generic = func() shapes {
	all := make(shapes)
	for _, v := range []any{"", []any{}, map[string]any{}, []byte{}, time.Time{}} {
		all.add(reflect.TypeOf(v))
	}
	return all
}()

func shapeOf(t reflect.Type) *shape { return make(shapes).of(t) }

// of returns the shape of a type.
func (all shapes) of(t reflect.Type) *shape {
	if s, ok := generic[t]; ok {
		return s
	}
	return all.add(t)
}

func (all shapes) add(t reflect.Type) *shape {
	known := len(all)
	s := newShape(t, all)
	for changed := len(all) > known; changed; { // types may contain themselves
		changed = false
		for _, s := range all { // order: the result does not depend on it
			changed = s.gather() || changed
		}
	}
	return s
}

func newShape(t reflect.Type, all shapes) *shape {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if s, ok := all[t]; ok {
		return s
	}
	s := &shape{typ: t, kind: t.Kind()}
	all[t] = s
	if encodesItself(t) {
		s.kind, s.times = reflect.Invalid, t == reflect.TypeFor[time.Time]()
		s.foreign = !s.times
		s.several = isAny(t, ownEncodings[:4])
		return s
	}
	switch s.kind {
	case reflect.Map:
		s.key, s.elem = newShape(t.Key(), all), newShape(t.Elem(), all)
		s.sorted = t.Key() == reflect.TypeFor[string]() &&
			(t.Elem() == t.Key() || t.Elem() == reflect.TypeFor[bool]() || t.Elem() == reflect.TypeFor[any]())
		s.unordered = !s.sorted
	case reflect.Slice, reflect.Array:
		s.elem = newShape(t.Elem(), all)
	case reflect.Struct:
		s.addFields(all)
		s.hidden = s.isHidden()
	case reflect.Interface:
		s.interfaces, s.unordered = true, true
	case reflect.Float32, reflect.Float64, reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		s.numbers = true
	}
	return s
}

func (s *shape) isInteger() bool { return s.kind >= reflect.Int && s.kind <= reflect.Uint64 }

// isPlain reports whether all values come back, and equal ones have equal bytes.
func (s *shape) isPlain() bool { return !s.unordered && !s.interfaces && !s.foreign && !s.hidden }

// gather takes over what there is further in, and says whether that is more than was known.
func (s *shape) gather() bool {
	was := *s
	add := func(in *shape) {
		if in != nil {
			s.numbers = s.numbers || in.numbers
			s.unordered = s.unordered || in.unordered
			s.interfaces = s.interfaces || in.interfaces
			s.foreign = s.foreign || in.foreign
			s.hidden = s.hidden || in.hidden
			s.times = s.times || in.times
			s.several = s.several || in.several
		}
	}
	add(s.key)
	add(s.elem)
	for _, f := range s.fields {
		add(f.shape)
	}
	return s.numbers != was.numbers || s.unordered != was.unordered || s.interfaces != was.interfaces ||
		s.foreign != was.foreign || s.hidden != was.hidden || s.times != was.times || s.several != was.several
}

// isHidden reports whether this is a struct that has only unexported fields. A lock has, too,
// but it is no part of a value.
func (s *shape) isHidden() bool {
	if s.kind != reflect.Struct || s.typ.Size() == 0 || s.typ.PkgPath() == "sync" {
		return false
	}
	for i := range s.typ.NumField() {
		if f := s.typ.Field(i); f.IsExported() || f.Anonymous {
			return false
		}
	}
	return true
}

// check returns an error if no value with this shape can be stored.
func (s *shape) check() error {
	for in := s; in != nil; in = in.elem {
		switch in.kind {
		case reflect.Chan, reflect.Func, reflect.UnsafePointer, reflect.Uintptr, reflect.Complex64, reflect.Complex128:
			return fmt.Errorf("model: values of type %v cannot be stored as msgpack; use another type or set a Codec", in.typ)
		}
		if in.elem == s {
			break
		}
	}
	return nil
}

// addFields adds the fields of a struct that are stored, those of embedded structs included.
func (s *shape) addFields(all shapes) {
	s.names = make(map[string]*shape)
	for i := range s.typ.NumField() {
		f := s.typ.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("msgpack"), ",")
		if name == "-" || !f.IsExported() && !f.Anonymous {
			continue
		}
		in := newShape(f.Type, all)
		if f.Anonymous && in.kind == reflect.Struct && !strings.Contains(options, "noinline") && !s.clashes(in) {
			for _, inner := range in.fields {
				inner.index = append([]int{i}, inner.index...)
				s.fields = append(s.fields, inner)
			}
			maps.Copy(s.names, in.names)
			continue
		}
		if name == "" {
			name = f.Name
		}
		s.names[name] = in
		s.fields = append(s.fields, shapeField{f.Name, name, []int{i}, in})
		if _, alias, ok := strings.Cut(options, "alias:"); ok {
			alias, _, _ = strings.Cut(alias, ",")
			s.names[alias] = in
		}
	}
}

// clashes reports whether another struct has a field with the name of one of these.
func (s *shape) clashes(in *shape) bool {
	for name := range in.names { // order: the result does not depend on it
		if _, ok := s.names[name]; ok {
			return true
		}
	}
	return false
}

var ownEncodings = []reflect.Type{
	reflect.TypeFor[msgpack.CustomEncoder](), reflect.TypeFor[msgpack.CustomDecoder](),
	reflect.TypeFor[msgpack.Marshaler](), reflect.TypeFor[msgpack.Unmarshaler](),
	reflect.TypeFor[encoding.BinaryMarshaler](), reflect.TypeFor[encoding.BinaryUnmarshaler](),
	reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
}

// encodesItself reports whether the msgpack package leaves values of a type to their methods.
func encodesItself(t reflect.Type) bool {
	return t.Kind() != reflect.Interface && isAny(t, ownEncodings)
}

// isAny reports whether a type, or a pointer to it, implements one of some interfaces.
func isAny(t reflect.Type, interfaces []reflect.Type) bool {
	return slices.ContainsFunc(interfaces, func(i reflect.Type) bool {
		return t.Implements(i) || reflect.PointerTo(t).Implements(i)
	})
}
