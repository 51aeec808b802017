package value

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"time"
)

// shape describes how the values of a type are stored as msgpack. A pointer has the shape of the
// type that it points to. The kind of a type that has marshal methods is Invalid, because its
// encoding can be anything.
type shape struct {
	typ  reflect.Type
	kind reflect.Kind
	key  *shape // key of a map
	elem *shape // element of a map, slice, or array

	// How the msgpack package writes the type.
	fields []shapeField      // struct fields in order, with embedded structs flattened
	names  map[string]*shape // struct fields by stored name
	sorted bool              // the keys of this map are sorted

	layout  layout  // set for a struct
	methods methods // set for a type that has marshal methods

	has traits
}

// traits records what a type contains, at any depth.
type traits struct {
	numbers    bool // numbers, for which a stored integer may be too large
	unordered  bool // maps whose keys the msgpack package does not sort
	interfaces bool
	times      bool
	multiValue bool // types that may encode themselves as more than one value
	irregular  bool // types of which the msgpack package may lose or reject some values
	recursive  bool // structs that embed themselves, on which the msgpack package overflows the stack
}

type shapeField struct {
	stored string // name in msgpack
	index  []int
	shape  *shape
}

// shapeCache holds the shapes of some types and of all types that they contain.
type shapeCache map[reflect.Type]*shape

// commonShapes holds the shapes of the types most often found in interfaces. It is read-only.
var commonShapes = func() shapeCache {
	all := make(shapeCache)
	for _, v := range []any{"", []any{}, map[string]any{}, []byte{}, time.Time{}} {
		all.add(reflect.TypeOf(v))
	}
	return all
}()

func shapeOf(t reflect.Type) *shape { return make(shapeCache).of(t) }

// of returns the shape of t, and adds it to the cache if necessary.
func (all shapeCache) of(t reflect.Type) *shape {
	if s, ok := commonShapes[t]; ok {
		return s
	}
	return all.add(t)
}

func (all shapeCache) add(t reflect.Type) *shape {
	known := len(all)
	s := newShape(t, all)
	for changed := len(all) > known; changed; { // iterate to a fixed point, because types may be recursive
		changed = false
		for _, s := range all { // order: the result does not depend on it
			changed = s.propagateTraits() || changed
		}
	}
	return s
}

func newShape(t reflect.Type, all shapeCache) *shape {
	t = pointee(t)
	if s, ok := all[t]; ok {
		return s
	}
	s := &shape{typ: t, kind: t.Kind()}
	all[t] = s
	if encodesItself(t) {
		s.kind, s.has.times = reflect.Invalid, t == reflect.TypeFor[time.Time]()
		s.has.irregular = !s.has.times
		s.has.multiValue = implementsAny(t, msgpackEncoders, msgpackDecoders)
		s.methods = methodsOf(t, all)
		return s
	}
	switch s.kind {
	case reflect.Map:
		s.key, s.elem = newShape(t.Key(), all), newShape(t.Elem(), all)
		s.sorted = t.Key() == reflect.TypeFor[string]() &&
			(t.Elem() == t.Key() || t.Elem() == reflect.TypeFor[bool]() || t.Elem() == reflect.TypeFor[any]())
		s.has.unordered = !s.sorted
		s.has.irregular = !s.hasSimpleKeys() // distinct keys may read back as equal
	case reflect.Slice, reflect.Array:
		s.elem = newShape(t.Elem(), all)
		// The msgpack package needs the address of an array of a named byte type.
		s.has.irregular = s.kind == reflect.Array && s.isBytes() && t.Elem() != reflect.TypeFor[byte]()
	case reflect.Struct:
		s.addFields(all)
		s.addLayout(all)
	case reflect.Interface:
		s.has.interfaces, s.has.unordered, s.has.irregular = true, true, true
	case reflect.Float32, reflect.Float64, reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		s.has.numbers = true
	default:
		s.has.irregular = s.isUnsupported()
	}
	return s
}

// pointee returns the type that t points to through any number of pointers, or t itself.
func pointee(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

func (s *shape) isInteger() bool { return s.kind >= reflect.Int && s.kind <= reflect.Uint64 }

// isBytes reports whether this is a slice or array that is stored as a byte string.
func (s *shape) isBytes() bool {
	return (s.kind == reflect.Slice || s.kind == reflect.Array) && s.typ.Elem().Kind() == reflect.Uint8
}

// hasSimpleKeys reports whether the keys of this map always read back equal under ==.
func (s *shape) hasSimpleKeys() bool {
	k := s.key
	return s.typ.Key() == k.typ && (k.kind == reflect.String || k.kind == reflect.Bool || k.isInteger())
}

// isPlain reports whether the msgpack package stores every value of this shape correctly, and gives
// equal values equal bytes.
func (s *shape) isPlain() bool { return !s.has.unordered && !s.has.irregular }

func (s *shape) isUnsupported() bool {
	switch s.kind {
	case reflect.Chan, reflect.Func, reflect.UnsafePointer, reflect.Uintptr, reflect.Complex64, reflect.Complex128:
		return true
	}
	return false
}

// propagateTraits adds the traits of the shapes directly inside s, and reports whether any was new.
func (s *shape) propagateTraits() bool {
	was := s.has
	add := func(in *shape) {
		if in != nil {
			s.has.numbers = s.has.numbers || in.has.numbers
			s.has.unordered = s.has.unordered || in.has.unordered
			s.has.interfaces = s.has.interfaces || in.has.interfaces
			s.has.times = s.has.times || in.has.times
			s.has.multiValue = s.has.multiValue || in.has.multiValue
			s.has.irregular = s.has.irregular || in.has.irregular
			s.has.recursive = s.has.recursive || in.has.recursive
		}
	}
	add(s.key)
	add(s.elem)
	for _, m := range s.layout.members {
		add(m.shape)
	}
	return s.has != was
}

// check returns an error if no value with this shape can be stored.
func (s *shape) check() error {
	for in := s; in != nil; in = in.elem {
		if in.isUnsupported() {
			return fmt.Errorf("model: values of type %v cannot be stored as msgpack; use another type or set a Codec", in.typ)
		}
		if in.elem == s {
			break
		}
	}
	return nil
}

// addFields adds the stored fields of a struct, including those of embedded structs.
func (s *shape) addFields(all shapeCache) {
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
		name = cmp.Or(name, f.Name)
		s.names[name] = in
		s.fields = append(s.fields, shapeField{name, []int{i}, in})
		if _, alias, ok := strings.Cut(options, "alias:"); ok {
			alias, _, _ = strings.Cut(alias, ",")
			s.names[alias] = in
		}
	}
}

// clashes reports whether the structs s and in have a field name in common.
func (s *shape) clashes(in *shape) bool {
	for name := range in.names { // order: the result does not depend on it
		if _, ok := s.names[name]; ok {
			return true
		}
	}
	return false
}

// childShape returns the shape of the i'th value in an array or map with header h that is decoded
// into shape s, or nil if it is unknown. A struct field's shape depends on its name, so the caller
// passes it as field.
func (s *shape) childShape(h header, i int, field *shape) *shape {
	switch {
	case h.isMap && i%2 == 0:
		return s.key
	case s.kind == reflect.Struct && h.isMap:
		return field
	case s.kind == reflect.Struct && i < len(s.fields):
		return s.fields[i].shape // as_array
	}
	return s.elem
}

// field returns the shape of the named struct field, or nil if there is none. It tries the i'th
// field first, because fields are usually stored in order.
func (s *shape) field(i int, name string) *shape {
	if i < len(s.fields) && s.fields[i].stored == name {
		return s.fields[i].shape
	}
	return s.names[name]
}
