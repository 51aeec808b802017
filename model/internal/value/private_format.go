package value

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
)

// A format is a pair of marshal methods that the msgpack package does not call. The arguments of
// its functions are pointers.
type format struct {
	name     string
	encode   func(v any) ([]byte, error)
	transfer func(to, from any) error // decodes the encoding of from
}

type gobMethods interface {
	GobEncode() ([]byte, error)
	GobDecode([]byte) error
}

type yamlMarshaler interface{ MarshalYAML() (any, error) }

// formatOf returns a format whose methods t has, or nil.
func formatOf(t reflect.Type) *format {
	v := reflect.Zero(reflect.PointerTo(t)).Interface()
	writesJSON, readsJSON := is[json.Marshaler](v), is[json.Unmarshaler](v)
	writesText, readsText := is[encoding.TextMarshaler](v), is[encoding.TextUnmarshaler](v)
	switch {
	case writesJSON && readsJSON:
		return &format{"JSON", json.Marshal, transferJSON}
	case is[gobMethods](v):
		return &format{"gob", encodeGob, transferGob}
	case is[yamlMarshaler](v):
		return &format{"YAML", encodeYAML, transferYAML}
	case writesJSON && readsText, writesText && readsJSON:
		return &format{"JSON", json.Marshal, transferJSON}
	}
	return nil
}

func is[T any](v any) bool {
	_, ok := v.(T)
	return ok
}

func transferJSON(to, from any) error {
	b, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, to)
}

func encodeGob(v any) ([]byte, error) { return v.(gobMethods).GobEncode() }

func transferGob(to, from any) error {
	b, err := encodeGob(from)
	if err != nil {
		return err
	}
	return to.(gobMethods).GobDecode(bytes.Clone(b))
}

// encodeYAML returns the result of MarshalYAML as JSON, which needs no YAML package.
func encodeYAML(v any) ([]byte, error) {
	content, err := v.(yamlMarshaler).MarshalYAML()
	if err != nil {
		return nil, err
	}
	return json.Marshal(content)
}

// transferYAML supports both forms of UnmarshalYAML: one takes a function, and one a *yaml.Node.
func transferYAML(to, from any) error {
	content, err := from.(yamlMarshaler).MarshalYAML()
	if err != nil {
		return err
	}
	if u, ok := to.(interface{ UnmarshalYAML(func(any) error) error }); ok {
		return u.UnmarshalYAML(func(v any) error { return transferJSON(v, content) })
	}

	unmarshal := reflect.ValueOf(to).MethodByName("UnmarshalYAML")
	if !unmarshal.IsValid() {
		return errors.ErrUnsupported
	}
	node := reflect.New(unmarshal.Type().In(0).Elem())
	encoder, ok := node.Interface().(interface{ Encode(any) error })
	if !ok {
		return errors.ErrUnsupported
	}
	if err := encoder.Encode(content); err != nil {
		return err
	}
	err, _ = unmarshal.Call([]reflect.Value{node})[0].Interface().(error)
	return err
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
	if err := f.transfer(back, pointer); err != nil {
		return nil, err
	}
	b, err = f.encode(back)
	return bytes.Clone(b), err
}
