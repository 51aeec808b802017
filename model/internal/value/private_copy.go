package value

import (
	"reflect"
	"slices"
)

// A copier copies the stored parts of a value, and gives the copy locks that are free.
type copier struct {
	search        *privateSearch
	clearsPrivate bool // leave out the unexported fields that may hold data
	foundLocked   bool
}

func (c *copier) copyOf(v reflect.Value, s *shape) reflect.Value {
	to := reflect.New(v.Type()).Elem()
	c.copy(to, v, s)
	return to
}

// copy copies from to the zero value to.
func (c *copier) copy(to, from reflect.Value, s *shape) {
	defer c.search.ascend()
	if !c.search.descend() {
		return
	}
	if from.Kind() == reflect.Pointer {
		if !from.IsNil() {
			to.Set(c.copyOf(from.Elem(), s).Addr())
		}
		return
	}

	to, _ = s.withoutMethods(to)
	from, s = s.withoutMethods(addressable(from))
	switch {
	case isLock(s.typ):
		c.foundLocked = c.foundLocked || isLocked(from)
	case s.kind == reflect.Struct && !s.layout.hidden:
		c.copyFields(to, from, s)
	case s.kind == reflect.Map && !from.IsNil():
		to.Set(reflect.MakeMap(s.typ))
		for key, elem := range from.Seq2() { // order: the result does not depend on it
			to.SetMapIndex(key, c.copyOf(elem, s.elem))
		}
	case s.kind == reflect.Array, s.kind == reflect.Slice && !s.isBytes() && !from.IsNil():
		if s.kind == reflect.Slice {
			to.Set(reflect.MakeSlice(s.typ, from.Len(), from.Len()))
		}
		for i := range from.Len() {
			c.copy(to.Index(i), from.Index(i), s.elem)
		}
	default:
		to.Set(from)
	}
}

func (c *copier) copyFields(to, from reflect.Value, s *shape) {
	for _, m := range s.layout.members {
		c.copy(m.of(to), m.of(from), m.shape)
	}

	for f := range s.typ.Fields() {
		if !tagOf(f).skip {
			continue
		}
		dst, src := settable(to.Field(f.Index[0])), settable(from.Field(f.Index[0]))
		switch {
		case isLocked(src):
			c.foundLocked = true
			if f.Type.Kind() == reflect.Pointer {
				dst.Set(reflect.New(f.Type.Elem()))
			}
		case isLock(f.Type), c.clearsPrivate && isPrivateData(f):
		default:
			dst.Set(src)
		}
	}
}

// isLock reports whether t is a type of package sync that holds no data.
func isLock(t reflect.Type) bool { return t.PkgPath() == "sync" && t.Name() != "Map" }

// isLocked reports whether the addressable v is, contains, or points to a mutex that is held. It
// reads nothing that the mutex may guard.
func isLocked(v reflect.Value) bool {
	if v.Kind() == reflect.Pointer && containsLock(v.Type().Elem()) {
		v = v.Elem()
	}
	if v.Kind() != reflect.Struct {
		return false
	}
	if !isLock(v.Type()) {
		for _, field := range v.Fields() {
			if field.Kind() == reflect.Struct && isLocked(field) {
				return true
			}
		}
		return false
	}

	mutex, ok := settable(v).Addr().Interface().(interface {
		TryLock() bool
		Unlock()
	})
	if !ok {
		return false
	}
	if !mutex.TryLock() {
		return true
	}
	mutex.Unlock()
	return false
}

func containsLock(t reflect.Type) bool {
	inField := func(f reflect.StructField) bool { return containsLock(f.Type) }
	return isLock(t) || (t.Kind() == reflect.Struct && slices.ContainsFunc(slices.Collect(t.Fields()), inField))
}
