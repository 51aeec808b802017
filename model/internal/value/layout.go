package value

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"
)

// layout lists the parts of a struct that must read back.
type layout struct {
	members []member
	hidden  bool // all fields are unexported
	hollow  bool // not hidden, but only unexported fields can hold data
	opaque  bool // a protobuf message in the opaque style, which exports only bookkeeping
	clashes bool // two fields have the same name, counting those of embedded structs
}

// member is a stored field that a struct declares itself.
type member struct {
	name      string // name in Go
	stored    string // name in msgpack; unique within the struct
	alias     string // another name under which it is read
	index     int
	shape     *shape
	omitEmpty bool
	embedded  bool // a struct whose fields can be stored among those of its parent
	shadows   bool // see fieldTable.shadowsAt
}

// of returns this member of the struct v. The result can be set if v can, even if the member is an
// embedded field of an unexported type.
func (m *member) of(v reflect.Value) reflect.Value {
	if f := v.Field(m.index); f.CanInterface() {
		return f
	}
	return settable(addressable(v).Field(m.index))
}

// settable returns the addressable field f without the restrictions on unexported fields.
func settable(f reflect.Value) reflect.Value {
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()
}

// addressable returns v, or a copy of v if it has no address.
func addressable(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v
	}
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

// fieldTag is a struct field's msgpack tag.
type fieldTag struct {
	name    string // the field's Go name, if the tag has none
	options []string
	skip    bool // the field is not stored
	unusual bool // the msgpack package may read the tag differently, or mishandle an option
}

func tagOf(f reflect.StructField) fieldTag {
	text := f.Tag.Get("msgpack")
	parts := strings.Split(text, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	tag := fieldTag{name: parts[0], options: parts[1:]}
	tag.skip = tag.name == "-" || isPrivate(f)
	tag.unusual = strings.ContainsAny(text, `'\(`) || strings.Contains(tag.name, ":") || tag.has("intern") || tag.has("inline")
	tag.name = cmp.Or(tag.name, f.Name)
	return tag
}

func (t fieldTag) has(option string) bool { return slices.Contains(t.options, option) }

func (t fieldTag) alias() string {
	for _, option := range t.options {
		if alias, ok := strings.CutPrefix(option, "alias:"); ok {
			return strings.TrimSpace(alias)
		}
	}
	return ""
}

// isPrivate reports whether f is unexported and promotes no fields or marshal methods.
func isPrivate(f reflect.StructField) bool {
	if f.IsExported() || !f.Anonymous {
		return !f.IsExported()
	}
	t := pointee(f.Type)
	if t.Kind() != reflect.Struct || encodesItself(t) {
		return false
	}
	for in := range t.Fields() {
		if in.IsExported() || in.Anonymous {
			return false
		}
	}
	return true
}

// isHidden reports whether the struct t has data but only unexported fields. A lock is not data.
func isHidden(t reflect.Type) bool {
	for f := range t.Fields() {
		if !isPrivate(f) {
			return false
		}
	}
	return t.Size() > 0 && t.PkgPath() != "sync"
}

// hasOpaqueData reports whether the opaque protobuf message v has data in unexported fields.
func hasOpaqueData(v reflect.Value) bool {
	for f, value := range v.Fields() {
		isBookkeeping := f.IsExported() || f.Name == "state" || f.Name == "sizeCache"
		if !isBookkeeping && !value.IsZero() {
			return true
		}
	}
	return false
}

// isEmbedded reports whether the fields of f can be stored among those of its parent.
func isEmbedded(f reflect.StructField, tag fieldTag) bool {
	t := pointee(f.Type)
	return f.Anonymous && !tag.has("noinline") && t.Kind() == reflect.Struct && !encodesItself(t)
}

// hasIsZero reports whether t has the method that the msgpack package calls to decide whether to omit
// a field.
func hasIsZero(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[interface{ IsZero() bool }]())
}

// addLayout sets the layout of a struct, and the traits that follow from it.
func (s *shape) addLayout(all shapeCache) {
	l := &s.layout
	l.hidden = isHidden(s.typ)
	l.opaque = s.typ.NumField() > 0 && strings.HasPrefix(s.typ.Field(0).Tag.Get("protogen"), "opaque.")
	names := make(map[string]bool)
	l.clashes = s.addNames(names, []reflect.Type{s.typ})
	s.has.entangled = l.hidden || l.opaque || l.clashes
	s.addPrivateTraits()
	omitAll := false
	for f := range s.typ.Fields() {
		tag := tagOf(f)
		if f.Name == "_msgpack" {
			omitAll = tag.has("omitempty")
		}
		if tag.skip {
			continue
		}
		m := member{
			name: f.Name, stored: tag.name, alias: tag.alias(), index: f.Index[0], shape: newShape(f.Type, all),
			omitEmpty: omitAll || tag.has("omitempty"), embedded: isEmbedded(f, tag), shadows: s.shadowsAt(f.Index[0]),
		}
		embedsPointer := m.embedded && f.Type.Kind() == reflect.Pointer
		unexported := !m.embedded && !f.IsExported()
		omitsByMethod := m.omitEmpty && hasIsZero(f.Type) && m.shape.typ != reflect.TypeFor[time.Time]()
		s.has.entangled = s.has.entangled || tag.unusual || embedsPointer || unexported
		s.has.irregular = s.has.irregular || omitsByMethod
		l.members = append(l.members, m)
	}
	s.has.irregular = s.has.irregular || s.has.entangled

	// The msgpack package gives a repeated name to the last field. The others get their Go names.
	for i := range l.members {
		m := &l.members[i]
		if slices.ContainsFunc(l.members[i+1:], func(later member) bool { return later.stored == m.stored }) {
			for m.stored = m.name; names[m.stored]; {
				m.stored += "_"
			}
			names[m.stored] = true
		}
	}
}

// addNames adds the field names of the last struct in path, and of those that it embeds, to names.
// It reports whether any name was already there.
func (s *shape) addNames(names map[string]bool, path []reflect.Type) (clashes bool) {
	for f := range path[len(path)-1].Fields() {
		tag := tagOf(f)
		if tag.skip {
			continue
		}
		for _, name := range []string{tag.name, tag.alias()} {
			clashes = clashes || names[name]
			names[name] = name != ""
		}
		switch t := pointee(f.Type); {
		case !isEmbedded(f, tag):
		case slices.Contains(path, t):
			s.has.recursive, clashes = true, true
		default:
			clashes = s.addNames(names, append(path, t)) || clashes
		}
	}
	return clashes
}

// find returns the members that lead to the field with a stored name, or nil if there is none.
func (s *shape) find(name string) []*member {
	members := s.layout.members
	i := slices.IndexFunc(members, func(m member) bool { return m.stored == name })
	if i < 0 && name != "" {
		i = slices.IndexFunc(members, func(m member) bool { return m.alias == name })
	}
	if i >= 0 {
		return []*member{&members[i]}
	}
	if s.has.recursive && s.layout.clashes { // the search would not end
		return nil
	}
	for i := range members {
		if m := &members[i]; m.embedded {
			if path := m.shape.find(name); path != nil {
				return append([]*member{m}, path...)
			}
		}
	}
	return nil
}
