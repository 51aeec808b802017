package value

import (
	"fmt"
	"reflect"
	"time"

	"github.com/vmihailenco/msgpack/v5"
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
	fieldTable      // set for a struct
	sorted     bool // the keys of this map are sorted
	boolMap    bool // a map[string]bool, or a type declared as one
	rejectsNil bool // nil cannot be read: a time.Time that is not behind a pointer

	layout  layout  // set for a struct
	methods methods // set for a type that has marshal methods
	format  *format // set for a type that has JSON, gob, or YAML methods

	has traits
}

// traits records what a type contains, at any depth.
type traits struct {
	unordered  bool // maps whose keys the msgpack package does not sort
	interfaces bool
	times      bool
	multiValue bool // types that may encode themselves as more than one value
	configures bool // types whose methods get the msgpack.Decoder, and may set its options
	irregular  bool // types of which the msgpack package may lose or reject some values
	recursive  bool // structs that embed themselves, on which the msgpack package overflows the stack
	walked     bool // types that decoder must walk, whatever the stored value is
	entangled  bool // structs that may not read back although each stored field does
	private    bool // structs that are stored without some unexported fields, other than locks
	channels   bool // structs with an unexported channel, for which their methods may wait
	suspect    bool // types whose unexported fields may hold data; see checkPrivate
}

var timeType = reflect.TypeFor[time.Time]()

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
	key := t
	t = pointee(t)
	if t != timeType { // a time differs from a pointer to one in rejectsNil
		key = t
	}
	if s, ok := all[key]; ok {
		return s
	}
	s := &shape{typ: t, kind: t.Kind(), rejectsNil: key == timeType, format: formatOf(t)}
	all[key] = s
	if encodesItself(t) {
		s.kind, s.has.times = reflect.Invalid, t == timeType
		s.has.irregular = !s.has.times
		s.has.multiValue = implementsAny(t, msgpackEncoders, msgpackDecoders)
		s.has.configures = implementsAny(t, msgpackDecoders[:1]) && t != reflect.TypeFor[msgpack.RawMessage]()
		s.methods = methodsOf(t, all)
		// A scanner cannot tell where the output of a msgpack method ends, and does not look into a
		// type that is read without its methods.
		s.has.walked = s.has.multiValue || !s.methods.decodes
		return s
	}
	switch s.kind {
	case reflect.Map:
		s.key, s.elem = newShape(t.Key(), all), newShape(t.Elem(), all)
		s.sorted = t.Key() == reflect.TypeFor[string]() &&
			(t.Elem() == t.Key() || t.Elem() == reflect.TypeFor[bool]() || t.Elem() == reflect.TypeFor[any]())
		s.boolMap = s.sorted && s.elem.kind == reflect.Bool
		s.has.unordered = !s.sorted
		s.has.irregular = !s.hasSimpleKeys() // distinct keys may read back as equal
	case reflect.Slice, reflect.Array:
		s.elem = newShape(t.Elem(), all)
		// The msgpack package needs the address of an array of a named byte type.
		s.has.irregular = s.kind == reflect.Array && s.isBytes() && t.Elem() != reflect.TypeFor[byte]()
	case reflect.Struct:
		s.addFields(all)
	case reflect.Interface:
		s.has.interfaces = true
		s.has.unordered = true
		s.has.irregular = true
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

func (s *shape) isNumber() bool {
	return s.isInteger() || s.kind == reflect.Float32 || s.kind == reflect.Float64
}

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
			s.has.walked = s.has.walked || in.has.walked
			s.has.unordered = s.has.unordered || in.has.unordered
			s.has.interfaces = s.has.interfaces || in.has.interfaces
			s.has.times = s.has.times || in.has.times
			s.has.multiValue = s.has.multiValue || in.has.multiValue
			s.has.configures = s.has.configures || in.has.configures
			s.has.irregular = s.has.irregular || in.has.irregular
			s.has.recursive = s.has.recursive || in.has.recursive
			s.has.entangled = s.has.entangled || in.has.entangled
			s.addPrivateTraitsOf(in)
		}
	}
	add(s.key)
	add(s.elem)
	for _, m := range s.layout.members {
		add(m.shape)
	}

	if bare := s.methods.bare; bare != nil {
		if bare.kind == reflect.Struct { // it is not in the cache
			for _, m := range bare.layout.members {
				bare.addPrivateTraitsOf(m.shape)
			}
		}
		s.addPrivateTraitsOf(bare)
	}
	s.has.suspect = s.has.suspect || (s.format != nil && s.has.private)
	return s.has != was
}

func (s *shape) addPrivateTraitsOf(in *shape) {
	s.has.private = s.has.private || in.has.private
	s.has.channels = s.has.channels || in.has.channels
	s.has.suspect = s.has.suspect || in.has.suspect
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

// addFields sets the field table and the layout of a struct, and the traits that follow from them.
func (s *shape) addFields(all shapeCache) {
	s.fieldTable = newFieldTable([]reflect.Type{s.typ}, all)
	s.addLayout(all)
	// To allocate an embedded pointer, the msgpack package starts a goroutine that never ends.
	for f := range s.typ.Fields() {
		if f.Anonymous && f.Type.Kind() == reflect.Pointer && !tagOf(f).skip {
			s.has.walked = true
		}
	}
	for _, f := range s.fields {
		s.has.walked = s.has.walked || f.interned
	}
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
