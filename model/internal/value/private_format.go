package value

import (
	"bytes"
	"reflect"
	"slices"
)

// A format is a pair of marshal methods that the msgpack package does not call.
type format struct {
	name   string // of its package in the standard library
	encode func(pointer any) ([]byte, error)
	decode func(pointer any, b []byte) error
}

type jsonMethods interface {
	MarshalJSON() ([]byte, error)
	UnmarshalJSON([]byte) error
}

type gobMethods interface {
	GobEncode() ([]byte, error)
	GobDecode([]byte) error
}

// formatOf returns a format whose methods t has, or nil.
func formatOf(t reflect.Type) *format {
	switch reflect.Zero(reflect.PointerTo(t)).Interface().(type) {
	case jsonMethods:
		return &format{
			name:   "json",
			encode: func(v any) ([]byte, error) { return v.(jsonMethods).MarshalJSON() },
			decode: func(v any, b []byte) error { return v.(jsonMethods).UnmarshalJSON(b) },
		}
	case gobMethods:
		return &format{
			name:   "gob",
			encode: func(v any) ([]byte, error) { return v.(gobMethods).GobEncode() },
			decode: func(v any, b []byte) error { return v.(gobMethods).GobDecode(b) },
		}
	}
	return nil
}

// distinguishes reports whether the methods restore different values from the addressable v and
// cleared. They don't if what differs is only a view, or is computed again by the decoder.
func (f *format) distinguishes(v, cleared reflect.Value) bool {
	before, beforeErr := f.restore(cleared)
	restored, err := f.restore(v)
	if err != nil {
		return false // the methods don't restore this value at all
	}
	if beforeErr != nil {
		return true
	}
	if bytes.Equal(restored, before) {
		return false
	}

	// The output may include the current time, and may list the entries of a map in any order.
	after, _ := f.restore(cleared) // an error counts as a change
	isSteady := bytes.Equal(before, after)
	slices.Sort(before)
	slices.Sort(restored)
	return isSteady && !bytes.Equal(restored, before)
}

// restore encodes v, decodes it into a new value, and returns the encoding of that. It returns nil
// for an optional value that is absent, which only IsZero tells from one that is set to null.
func (f *format) restore(v reflect.Value) (_ []byte, err error) {
	defer recoverAsError(&err)
	pointer := v.Addr().Interface()
	b, err := f.encode(pointer)
	if err != nil {
		return nil, err
	}
	optional, ok := pointer.(interface{ IsZero() bool })
	if ok && string(b) == "null" && optional.IsZero() {
		return nil, nil
	}

	back := reflect.New(v.Type()).Interface()
	if err := f.decode(back, bytes.Clone(b)); err != nil {
		return nil, err
	}
	b, err = f.encode(back)
	return bytes.Clone(b), err
}
