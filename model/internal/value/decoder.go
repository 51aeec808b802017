package value

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// exactDecoder reads the output of exactEncoder. Like the msgpack package, it skips unknown fields
// and reads nil as the zero value, so that the reader's type can differ from the writer's.
type exactDecoder struct {
	b   []byte
	r   *guardedReader // reads b
	dec *msgpack.Decoder
}

// decodeExact decodes b into v, which is zero and has shape s.
func decodeExact(b []byte, v reflect.Value, s *shape) error {
	check := scanner{b: b}
	if _, err := check.all(nil); err != nil {
		return err
	}
	d := exactDecoder{b, &guardedReader{bytes.NewReader(b), check.opaque}, msgpack.GetDecoder()}
	defer msgpack.PutDecoder(d.dec)
	d.dec.Reset(d.r)
	if err := d.value(v, s); err != nil {
		return err
	}
	if d.r.Len() > 0 {
		return ErrMalformed
	}
	return nil
}

// rest returns the bytes that have not been read.
func (d *exactDecoder) rest() []byte { return d.b[len(d.b)-d.r.Len():] }

func (d *exactDecoder) value(v reflect.Value, s *shape) error {
	h, ok := parseHeader(d.rest())
	if !ok || h.values > d.r.Len() {
		return ErrMalformed
	}
	if d.rest()[0] == msgpcode.Nil {
		v.SetZero()
		return d.dec.DecodeNil()
	}
	v = allocate(v)
	switch {
	case !s.has.irregular || s.isBytes() || s.isUnsupported() || s.kind == reflect.Interface:
		return d.delegate(v, s)
	case s.kind == reflect.Invalid:
		return d.withMethods(v, s, h)
	case s.kind == reflect.Struct:
		return d.structValue(v, s, h)
	case s.kind == reflect.Map:
		return d.entries(v, s, h)
	}
	return d.elements(v, s)
}

// allocate returns the variable that v points to through any number of pointers, or v itself.
func allocate(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer {
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = v.Elem()
	}
	return v
}

// delegate leaves the next value to the msgpack package.
func (d *exactDecoder) delegate(v reflect.Value, s *shape) (err error) {
	defer recoverAsError(&err)
	if s.has.numbers {
		check := scanner{b: d.rest()}
		if _, ok := check.value(0, len(check.b), 0, s); !ok {
			return cmp.Or(check.rangeErr, ErrMalformed)
		}
	}
	if err := d.dec.DecodeValue(v); err != nil {
		return err
	}
	if s.needsNormalizing() {
		normalize(v, s)
	}
	return nil
}

// withMethods reads a value whose type has marshal methods. h is the header of its encoding.
func (d *exactDecoder) withMethods(v reflect.Value, s *shape, h header) error {
	switch m := &s.methods; {
	case m.trust == trustNever:
		return d.value(m.bareOf(v), m.bare)
	case m.trust == trustFloat && h.isMap:
		var exact exactFloat
		if err := d.dec.Decode(&exact); err != nil {
			return err
		}
		return exact.set(floatOf(v))
	case m.bare != nil && h.isMap && bytes.HasPrefix(d.rest()[h.size:], []byte{msgpcode.FixedStrLow, msgpcode.Nil}): // bareKey
		return d.structValue(v, m.bare, h)
	}
	return d.delegate(v, s)
}

func (d *exactDecoder) structValue(v reflect.Value, s *shape, h header) error {
	if !h.isMap && !s.has.recursive && !encodesItself(s.typ) {
		return d.delegate(v, s) // an array, if the writer's version of the struct is regular
	}
	n, err := d.mapLen(h, s)
	if err != nil {
		return err
	}
	for range n {
		name, err := d.dec.DecodeString()
		if err != nil {
			return err
		}
		if err := d.field(v, s.find(name)); err != nil {
			return err
		}
	}
	return nil
}

// field reads the field of v that path leads to, or skips a value if path is empty.
func (d *exactDecoder) field(v reflect.Value, path []*member) error {
	if len(path) == 0 {
		return d.dec.Skip()
	}
	for _, m := range path[:len(path)-1] {
		v = allocate(m.of(v))
	}
	m := path[len(path)-1]
	if err := d.value(m.of(v), m.shape); err != nil {
		return withPath(err, ".%s", m.name)
	}
	return nil
}

func (d *exactDecoder) mapLen(h header, s *shape) (int, error) {
	if !h.isMap {
		return 0, fmt.Errorf("msgpack: the stored value is not a map, which %v needs", s.typ)
	}
	return d.dec.DecodeMapLen()
}

func (d *exactDecoder) entries(v reflect.Value, s *shape, h header) error {
	n, err := d.mapLen(h, s)
	if err != nil {
		return err
	}
	v.Set(reflect.MakeMap(s.typ))
	for range n {
		key, value := reflect.New(s.typ.Key()).Elem(), reflect.New(s.typ.Elem()).Elem()
		if err := d.value(key, s.key); err != nil {
			return withPath(err, "%s", "[key]")
		}
		if err := d.value(value, s.elem); err != nil {
			return withPath(err, "[%v]", key)
		}
		v.SetMapIndex(key, value)
	}
	return nil
}

func (d *exactDecoder) elements(v reflect.Value, s *shape) error {
	n, err := d.dec.DecodeArrayLen()
	switch {
	case err != nil:
		return err
	case s.kind == reflect.Slice:
		v.Set(reflect.MakeSlice(s.typ, n, n))
	case n > v.Len():
		return fmt.Errorf("msgpack: %d elements do not fit in %v", n, s.typ)
	}
	for i := range n {
		if err := d.value(v.Index(i), s.elem); err != nil {
			return withPath(err, "[%d]", i)
		}
	}
	return nil
}
