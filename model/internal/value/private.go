package value

import (
	"fmt"
	"reflect"
	"slices"
)

// Unexported fields are not stored, and usually hold only caches and locks. This file finds the
// values that keep data there, by two signs:
//
//   - A struct has nothing else to store, apart from locks.
//   - The JSON, gob, or YAML methods of a type restore a different value if those fields are
//     cleared.
//
// A method without its counterpart is no sign: an encoder may only display a field, and a decoder
// may only fill a cache.
//
// Only the types that can show one of these signs are examined.

func errPrivate(t reflect.Type, f *format) error {
	return fmt.Errorf(`%v keeps data in unexported fields, which would not be stored; `+
		`set a Codec that calls its %s methods, or tag those fields msgpack:"-" if they are caches`, t, f.name)
}

// isPrivateData reports whether f is an unexported field that may hold data.
func isPrivateData(f reflect.StructField) bool {
	return isPrivate(f) && canHoldData(f)
}

func canHoldData(f reflect.StructField) bool {
	return f.Type.Size() > 0 && tagOf(f).name != "-" && !isLock(pointee(f.Type))
}

// addPrivateTraits sets the traits of a struct that follow from its unexported fields. The comparer
// checks hidden and opaque structs.
func (s *shape) addPrivateTraits() {
	if s.layout.hidden || s.layout.opaque || isLock(s.typ) {
		return
	}

	storesData := false
	for f := range s.typ.Fields() {
		s.has.private = s.has.private || isPrivateData(f)
		s.has.channels = s.has.channels || (isPrivate(f) && f.Type.Kind() == reflect.Chan)
		storesData = storesData || (!isPrivate(f) && canHoldData(f))
	}
	s.layout.hollow = s.has.private && !storesData
	s.has.suspect = s.layout.hollow
}

// checkPrivate returns an error if v, whose shape is s, would lose data in unexported fields. It
// does not look into interfaces, which the comparer and the exactEncoder pass to it.
func checkPrivate(v reflect.Value, s *shape) error {
	if !s.has.suspect {
		return nil
	}
	found := findPrivateData(v, s)
	if len(found) == 0 {
		return nil
	}

	// A registered codec, or the methods of an enclosing struct, may store the data after all.
	back := reflect.New(v.Type())
	b, err := appendValue(nil, v, s)
	if err == nil {
		err = decodeValue(b, back.Interface(), s)
	}
	if err == nil && len(findPrivateData(back.Elem(), s)) >= len(found) {
		return nil
	}
	return found[0]
}

// findPrivateData returns an error for each part of v that keeps data in unexported fields.
func findPrivateData(v reflect.Value, s *shape) []error {
	var search privateSearch
	return search.find(v, s, false)
}

// A privateSearch walks the stored parts of one value.
type privateSearch struct {
	depth   int
	isCycle bool // the value is nested so deeply that only its own codec can store it
}

// descend enters a part of the value, and reports whether to examine it. The caller must ascend.
func (p *privateSearch) descend() bool {
	p.depth++
	p.isCycle = p.isCycle || p.depth > maxSteps
	return !p.isCycle
}

func (p *privateSearch) ascend() { p.depth-- }

// find is like findPrivateData. If isMixin is set, v is embedded in a struct that stores other
// data, so it may hold nothing but a cache and its lock.
func (p *privateSearch) find(v reflect.Value, s *shape, isMixin bool) (found []error) {
	defer p.ascend()
	if !p.descend() || !s.has.suspect {
		return nil
	}
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return nil
		}
		return p.find(v.Elem(), s, isMixin)
	}

	v = addressable(v)
	whole := s
	v, s = s.withoutMethods(v)
	add := func(part reflect.Value, in *shape, isMixin bool, format string, step any) {
		for _, err := range p.find(part, in, isMixin) {
			found = append(found, withPath(err, format, step))
		}
	}
	switch s.kind {
	case reflect.Struct:
		storesData := isMixin || slices.ContainsFunc(s.layout.members, s.storesData)
		for _, m := range s.layout.members {
			canMixIn := m.embedded && !isSyncType(m.shape.typ, "Map")
			add(m.of(v), m.shape, canMixIn && storesData, ".%s", m.name)
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			add(v.Index(i), s.elem, false, "[%d]", i)
		}
	case reflect.Map:
		for key, elem := range v.Seq2() { // order: it affects only which error is reported
			add(key, s.key, false, "%s", "[key]")
			add(elem, s.elem, false, "[%v]", key)
		}
	}

	switch {
	case len(found) > 0:
		return found
	case s.layout.hollow && !isMixin && hasPrivateData(v):
		return []error{errHidden(whole.typ)}
	case whole.format != nil && whole.has.private && p.formatNeedsPrivateData(v, whole):
		return []error{errPrivate(whole.typ, whole.format)}
	}
	return nil
}

// storesData reports whether the member m of this struct has data that is stored.
func (s *shape) storesData(m member) bool {
	return canHoldData(s.typ.Field(m.index)) && !m.shape.layout.hollow
}

// withoutMethods returns the addressable v and its shape as they are stored if the marshal methods
// are not used.
func (s *shape) withoutMethods(v reflect.Value) (reflect.Value, *shape) {
	if s.methods.bare == nil {
		return v, s
	}
	return s.methods.bareOf(v), s.methods.bare
}

// hasPrivateData reports whether the struct v has an unexported field that holds data.
func hasPrivateData(v reflect.Value) bool {
	for f, field := range v.Fields() {
		if isPrivateData(f) && !field.IsZero() {
			return true
		}
	}
	return false
}

// formatNeedsPrivateData reports whether the methods of s.format restore something from the
// unexported fields in v. It calls them on copies, because they may fill a cache, or take a lock
// that the writer holds.
func (p *privateSearch) formatNeedsPrivateData(v reflect.Value, s *shape) bool {
	if s.has.channels {
		return false // a method could wait forever for a channel that is cleared, or in use
	}

	v = v.Addr().Convert(reflect.PointerTo(s.typ)).Elem()
	var hasCleared bool
	cleared := copier{search: p, hasCleared: &hasCleared}.copyOf(v, s)
	if !hasCleared {
		return false
	}

	whole := copier{search: p}.copyOf(v, s)
	return !p.isCycle && s.format.distinguishes(whole, cleared)
}
