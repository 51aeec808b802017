package value

import (
	"reflect"
	"slices"
)

// A copier copies the stored parts of a value, and gives the copy locks that are free.
type copier struct {
	search *privateSearch

	// If hasCleared is not nil, the copy lacks the unexported fields that may hold data. It is set
	// to true if one of them was not zero.
	hasCleared *bool
}

func (c copier) copyOf(v reflect.Value, s *shape) reflect.Value {
	to := reflect.New(v.Type()).Elem()
	c.copy(to, v, s)
	return to
}

// copy copies from to the zero value to.
func (c copier) copy(to, from reflect.Value, s *shape) {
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

func (c copier) copyFields(to, from reflect.Value, s *shape) {
	for _, m := range s.layout.members {
		c.copy(m.of(to), m.of(from), m.shape)
	}

	unlock, isGuarded := tryLock(mutexesOf(from, true))
	defer unlock()
	for f := range s.typ.Fields() {
		field := from.Field(f.Index[0])
		clears := c.hasCleared != nil
		switch {
		case clears && isPrivateData(f):
			*c.hasCleared = *c.hasCleared || !field.IsZero()
		case clears && isSyncType(f.Type, "Once"):
		case tagOf(f).skip:
			copyUnstored(to.Field(f.Index[0]), field, isGuarded)
		}
	}
}

// copyUnstored copies a field that is not stored to the zero value to. The copy shares what the
// field refers to, except for locks and, if isGuarded is set, a map. Without its lock, another
// goroutine may be writing to that map.
func copyUnstored(to, from reflect.Value, isGuarded bool) {
	to, from = settable(to), settable(from)
	t := from.Type()
	switch {
	case isLock(t) && !isSyncType(t, "Once"):
	case t.Kind() == reflect.Struct && containsLock(t):
		for i := range t.NumField() {
			copyUnstored(to.Field(i), from.Field(i), isGuarded)
		}
	case from.IsZero():
	case t.Kind() == reflect.Pointer && (isLock(t.Elem()) || isLocked(from.Elem())):
		to.Set(reflect.New(t.Elem()))
	case t.Kind() == reflect.Map && isGuarded:
		to.Set(reflect.MakeMapWithSize(t, from.Len()))
		for key, elem := range from.Seq2() { // order: the result does not depend on it
			to.SetMapIndex(key, elem)
		}
	default:
		to.Set(from)
	}
}

// isSyncType reports whether t is the type of package sync that has this name.
func isSyncType(t reflect.Type, name string) bool { return t.PkgPath() == "sync" && t.Name() == name }

// isLock reports whether t is a type of package sync that holds no data.
func isLock(t reflect.Type) bool { return t.PkgPath() == "sync" && t.Name() != "Map" }

func containsLock(t reflect.Type) bool {
	inField := func(f reflect.StructField) bool { return containsLock(f.Type) }
	return isLock(t) || (t.Kind() == reflect.Struct && slices.ContainsFunc(slices.Collect(t.Fields()), inField))
}

type mutex interface {
	TryLock() bool
	Unlock()
}

// mutexesOf returns the mutexes that the addressable v contains, and if followsPointers is set,
// those that its fields point to. It reads nothing that they may guard.
func mutexesOf(v reflect.Value, followsPointers bool) (all []mutex) {
	if followsPointers && v.Kind() == reflect.Pointer && isLock(v.Type().Elem()) {
		v = v.Elem()
	}
	if v.Kind() != reflect.Struct {
		return nil
	}
	m, ok := settable(v).Addr().Interface().(mutex)
	if ok && isLock(v.Type()) {
		return []mutex{m}
	}

	for _, field := range v.Fields() {
		all = append(all, mutexesOf(field, followsPointers)...)
	}
	return all
}

// tryLock takes the mutexes that are free. It reports whether there are any, and it took them all.
func tryLock(mutexes []mutex) (unlock func(), ok bool) {
	var taken []mutex
	for _, m := range mutexes {
		if m.TryLock() {
			taken = append(taken, m)
		}
	}

	unlock = func() {
		for _, m := range taken {
			m.Unlock()
		}
	}
	return unlock, len(taken) > 0 && len(taken) == len(mutexes)
}

// isLocked reports whether the addressable v contains a mutex that is held.
func isLocked(v reflect.Value) bool {
	mutexes := mutexesOf(v, false)
	unlock, ok := tryLock(mutexes)
	unlock()
	return len(mutexes) > 0 && !ok
}
