package value

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/vmihailenco/tagparser/v2"
)

// fieldTable lists the fields of a struct exactly as the msgpack package finds them. That package
// does not export its own table.
type fieldTable struct {
	fields  []*shapeField          // in stored order, with embedded structs flattened
	names   map[string]*shapeField // by stored name or alias; the last of several fields has the name
	asArray bool                   // the fields are written without their names
	invalid bool                   // a tag makes the msgpack package panic
}

type shapeField struct {
	stored    string // name in msgpack
	index     []int
	typ       reflect.Type
	shape     *shape
	omitEmpty bool
	interned  bool // a repeated string is stored as a reference to the first one
	shadows   bool // an earlier field is stored under the same name
}

// newFieldTable returns the table of the last struct in path. Each struct in path embeds the next.
func newFieldTable(path []reflect.Type, all shapeCache) fieldTable {
	t := fieldTable{names: make(map[string]*shapeField)}
	omitAll := false
	for f := range path[len(path)-1].Fields() {
		tag := tagparser.Parse(f.Tag.Get("msgpack"))
		if tag.Name == "-" {
			continue
		}
		if f.Name == "_msgpack" {
			t.asArray = tag.HasOption("as_array") || tag.HasOption("asArray")
			omitAll = tag.HasOption("omitempty")
		}
		if !f.IsExported() && !f.Anonymous {
			continue
		}
		field := &shapeField{
			stored: cmp.Or(tag.Name, f.Name), index: f.Index, typ: f.Type, shape: newShape(f.Type, all),
			omitEmpty: omitAll || tag.HasOption("omitempty"), interned: tag.HasOption("intern"),
		}
		if field.interned && f.Type.Kind() != reflect.String && f.Type.Kind() != reflect.Interface {
			t.invalid = true
		}
		if f.Anonymous && !tag.HasOption("noinline") {
			inlined := t.inline(field, tag.HasOption("inline"), path, all)
			if inlined {
				t.setName(field.stored, field)
				continue
			}
		}
		t.add(field)
		if alias, ok := tag.Options["alias"]; ok {
			t.setName(alias, field)
		}
	}
	return t
}

// inline adds the fields of the embedded struct f, and reports whether it did. If some of their
// names are taken, it adds none of the fields, or the other ones if forced is set.
func (t *fieldTable) inline(f *shapeField, forced bool, path []reflect.Type, all shapeCache) bool {
	typ := pointee(f.typ)
	if forced && f.typ.Kind() != reflect.Struct {
		t.invalid = true
	}
	canInline := typ.Kind() == reflect.Struct && (forced || !encodesItself(typ))
	if !canInline || slices.Contains(path, typ) {
		return false
	}
	inner := newFieldTable(append(path, typ), all)
	t.invalid = t.invalid || inner.invalid
	isTaken := func(in *shapeField) bool { return t.names[in.stored] != nil }
	if !forced && slices.ContainsFunc(inner.fields, isTaken) {
		return false
	}
	for _, in := range inner.fields {
		if !forced || !isTaken(in) {
			in.index = slices.Concat(f.index, in.index)
			t.add(in)
		}
	}
	return true
}

func (t *fieldTable) add(f *shapeField) {
	t.fields = append(t.fields, f)
	t.setName(f.stored, f)
}

func (t *fieldTable) setName(name string, f *shapeField) {
	f.shadows = f.shadows || t.names[name] != nil
	t.names[name] = f
}

// shadowsAt reports whether the struct's i'th declared field, or a field that is promoted from it,
// has taken the name of an earlier field. The msgpack package reads both values into it.
func (t *fieldTable) shadowsAt(i int) bool {
	for _, f := range t.names { // order: any match is enough
		if f.shadows && f.index[0] == i {
			return true
		}
	}
	return false
}

// field returns the shape of the named field, or nil if there is none. It tries the i'th field
// first, because fields are usually stored in order.
func (t *fieldTable) field(i int, name string) *shape {
	if i < len(t.fields) && t.fields[i].stored == name {
		return t.fields[i].shape
	}
	return t.named(name)
}

// named returns the shape of the field that is read from name, or nil if there is none.
func (t *fieldTable) named(name string) *shape {
	if f := t.names[name]; f != nil {
		return f.shape
	}
	return nil
}
