package model

import (
	"errors"
	"fmt"
	"iter"
	"reflect"
	"strings"
)

var errHidden = errors.New("has no exported fields, so none of its data would be stored; export the fields or set a Codec")

// checker looks for what would not come back of a value. It knows the shapes of types that are
// in interfaces.
type checker struct{ shapes shapes }

// part is something that is stored of a value.
type part struct {
	value reflect.Value
	shape *shape

	// How to get there in Go: one of these.
	field string
	key   reflect.Value
	index int
}

func (p part) String() string {
	switch {
	case p.field != "":
		return p.field
	case p.key.IsValid():
		return fmt.Sprintf("[%v]", p.key)
	}
	return fmt.Sprintf("[%d]", p.index)
}

// enter returns what a value that has a shape is, points to, or has in it as an interface.
func (c *checker) enter(v reflect.Value, s *shape) (reflect.Value, *shape) {
	for (v.Kind() == reflect.Interface || v.Kind() == reflect.Pointer) && !v.IsNil() {
		if v = v.Elem(); s.kind == reflect.Interface && v.Kind() >= reflect.Array { // no scalar
			s = c.shapes.of(v.Type())
		}
	}
	return v, s
}

// parts iterates over the parts of a value that has a shape.
func (c *checker) parts(v reflect.Value, s *shape) iter.Seq[part] {
	return func(yield func(part) bool) {
		v, s := c.enter(v, s)
		switch {
		case v.Kind() != s.kind: // nil, a scalar, or a type that encodes itself
		case s.kind == reflect.Struct:
			for _, f := range s.fields {
				if in, err := v.FieldByIndexErr(f.index); err == nil && !yield(part{value: in, shape: f.shape, field: "." + f.name}) {
					return
				}
			}
		case s.kind == reflect.Slice || s.kind == reflect.Array:
			for i := range v.Len() {
				if !yield(part{value: v.Index(i), shape: s.elem, index: i}) {
					return
				}
			}
		case s.kind == reflect.Map:
			for key, value := range v.Seq2() { // order: any of what is wrong will do
				if !yield(part{value: key, shape: s.key, field: " key"}) || !yield(part{value: value, shape: s.elem, key: key}) {
					return
				}
			}
		}
	}
}

// hidden returns an error if there is a struct in a value that has only unexported fields, and
// not all of them are zero.
func (c *checker) hidden(v reflect.Value, s *shape) error {
	v, s = c.enter(v, s)
	if s.isHidden() && v.Kind() == reflect.Struct && !v.IsZero() {
		return fmt.Errorf("%v %w", s.typ, errHidden)
	}
	for p := range c.parts(v, s) {
		if p.shape.hidden || p.shape.interfaces {
			if err := c.hidden(p.value, p.shape); err != nil {
				return err
			}
		}
	}
	return nil
}

// blame adds to the reason why a value is refused the field that it is about.
func (c *checker) blame(v reflect.Value, s *shape, err error) error {
	const most = 100 // bytes
	if errors.Is(err, tooLarge{}) || errors.Is(err, errDeep) {
		return err
	}
	path := ""
	for again := true; again && len(path) < most; {
		again = false
		for p := range c.parts(v, s) {
			b, partly := encode(nil, p.value.Interface())
			if partly == nil {
				partly = complete(b, p.value, p.shape)
			}
			if partly != nil {
				path, v, s, err, again = path+p.String(), p.value, p.shape, partly, true
				break
			}
		}
	}
	if v.Kind() == reflect.Interface && !v.IsNil() {
		err = fmt.Errorf("a value of type %v stored in interface type %v cannot be decoded again: %w", v.Elem().Type(), v.Type(), err)
	}
	if path == "" {
		return err
	}
	return fmt.Errorf("%s: %w", strings.TrimPrefix(path, "."), err)
}
