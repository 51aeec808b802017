package value

import (
	"bytes"
	"errors"
	"io"
	"reflect"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// readMode says how a decoder interprets its input.
type readMode int

const (
	// readMsgpack reads the first two forms, in which fields have the names in fieldTable.
	readMsgpack readMode = iota
	// readAsReleased is like readMsgpack, but also fails wherever the msgpack package alone would.
	// A writer uses it to learn whether released nodes can read a value.
	readAsReleased
	// readExact reads the output of exactEncoder, in which fields have the names in layout.
	readExact
)

// access makes the addressable field f settable, even if it is an embedded field of an unexported
// type. readAsReleased leaves such a field read-only, because released nodes fail on it.
func (m readMode) access(f reflect.Value) reflect.Value {
	if f.CanInterface() || m == readAsReleased {
		return f
	}
	return settable(f)
}

// decoder reads the values that cannot be left to the msgpack package as a whole. It walks the parts
// that the package would misread, and leaves the other parts to it. It skips unknown fields and
// reads nil as the zero value, so that the reader's type can differ from the writer's.
type decoder struct {
	mode    readMode
	b       []byte
	r       *guardedReader // reads b
	dec     *msgpack.Decoder
	skipped bool // an unknown field was skipped, and may have held an interned string
}

// walk decodes b into v, which is zero and has shape s.
func walk(b []byte, v reflect.Value, s *shape, mode readMode) error {
	check := scanner{b: b}
	if _, err := check.all(nil); err != nil {
		return err
	}
	d := decoder{mode: mode, b: b, r: &guardedReader{bytes.NewReader(b), check.opaque}, dec: msgpack.GetDecoder()}
	defer msgpack.PutDecoder(d.dec)
	d.dec.Reset(d.r)
	if err := d.value(v, s); err != nil {
		return err
	}
	if d.r.Len() > 0 {
		return ErrMalformed
	}
	decodedTimes := check.hasTimes && s.has.times
	if mode == readAsReleased && (decodedTimes || s.has.interfaces) {
		normalize(v, s, mode)
	}
	return nil
}

// rest returns the bytes that have not been read.
func (d *decoder) rest() []byte { return d.b[len(d.b)-d.r.Len():] }

func (d *decoder) value(v reflect.Value, s *shape) error {
	b := d.rest()
	h, ok := parseHeader(b)
	switch {
	case !ok || h.values > len(b):
		return ErrMalformed
	case b[0] == msgpcode.Nil && d.readsNilAsZero(s):
		v.SetZero()
		return d.dec.DecodeNil()
	case b[0] == msgpcode.Nil:
		return d.delegate(v, s)
	case s.kind == reflect.Invalid && !s.has.times:
		return d.withMethods(v, s, h)
	case s.kind == reflect.Struct && s.asArray && isArray(b[0]):
		return d.fieldsByPosition(allocate(v), s)
	case s.misreads(b, h):
		return d.convert(v, s, h)
	case d.canDelegate(s, h):
		return d.delegate(v, s)
	case s.kind == reflect.Struct && h.isMap:
		return d.fieldsByName(allocate(v), s)
	case s.kind == reflect.Map && h.isMap:
		return d.entries(allocate(v), s)
	case (s.kind == reflect.Slice || s.kind == reflect.Array) && !s.isBytes() && isArray(b[0]):
		return d.elements(allocate(v), s)
	case s.has.recursive || (s.kind == reflect.Struct && d.mode == readExact && encodesItself(s.typ)):
		return s.mismatch(b, h)
	}
	return d.delegate(v, s) // an error, unless the type has a registered decoder
}

// readsNilAsZero reports whether d handles a nil for shape s itself, instead of passing it to the
// msgpack package.
func (d *decoder) readsNilAsZero(s *shape) bool {
	return d.mode == readExact || (d.mode == readMsgpack && s.rejectsNil)
}

// canDelegate reports whether the msgpack package reads all elements of the next value correctly.
// h is the value's header.
func (d *decoder) canDelegate(s *shape, h header) bool {
	if s.has.walked || (d.mode == readExact && s.has.irregular) {
		return false
	}
	if h.values == 0 {
		return true
	}
	check := scanner{b: d.rest()}
	_, ok := check.value(0, len(check.b), 0, s)
	return ok && !check.misread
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
func (d *decoder) delegate(v reflect.Value, s *shape) (err error) {
	defer recoverAsError(&err)
	if d.mode == readExact {
		v = allocate(v)
	}
	if err := d.dec.DecodeValue(v); err != nil {
		return err
	}
	if s.needsNormalizing() && d.mode != readAsReleased {
		normalize(v, s, d.mode)
	}
	return nil
}

// convert reads a value that s misreads, or returns why it cannot. h is the value's header.
func (d *decoder) convert(v reflect.Value, s *shape, h header) error {
	b := d.rest()
	if f, ok := s.largeFloat(b[:min(len(b), h.size+h.data)]); ok {
		allocate(v).SetFloat(f)
		return d.dec.Skip()
	}
	if s.boolMap && h.isMap {
		return d.boolMap(v, s)
	}
	if !s.has.recursive && s.hasOwnEncoding() {
		return d.delegate(v, s)
	}
	return s.mismatch(b, h)
}

// withMethods reads a value whose type has marshal methods. h is the header of its encoding.
func (d *decoder) withMethods(v reflect.Value, s *shape, h header) error {
	b := d.rest()
	exact := d.mode == readExact
	switch m := &s.methods; {
	case m.trust == trustNever && (exact || (!m.decodes && !msgpcode.IsBin(b[0]))):
		return d.value(m.bareOf(allocate(v)), m.bare)
	case exact && m.trust == trustFloat && h.isMap:
		var stored exactFloat
		if err := d.dec.Decode(&stored); err != nil {
			return err
		}
		return stored.set(floatOf(allocate(v)))
	case exact && m.bare != nil && h.isMap && bytes.HasPrefix(b[h.size:], []byte{msgpcode.FixedStrLow, msgpcode.Nil}): // bareKey
		return d.fieldsByName(allocate(v), m.bare)
	case s.misreads(b, h):
		return d.convert(v, s, h)
	}
	return d.delegate(v, s)
}

var (
	errTag      = errors.New("msgpack: invalid struct tag")
	errInterned = errors.New("msgpack: an interned string may refer to a field that the type lacks")
)

// fieldsByName reads a struct from a map.
func (d *decoder) fieldsByName(v reflect.Value, s *shape) error {
	if s.invalid && d.mode == readAsReleased {
		return errTag
	}
	n, err := d.dec.DecodeMapLen()
	if err != nil {
		return err
	}
	// The value of a shadowed field comes first, and is read into the field that shadows it. It need
	// not fit there, provided that the right value follows.
	var shadowed map[*shapeField]error
	for range n {
		name, err := d.name()
		if err != nil {
			return err
		}
		if d.mode == readExact {
			err = d.member(v, s.find(name))
		} else {
			f, start := s.names[name], d.rest()
			delete(shadowed, f)
			err = d.field(v, f)
			if err != nil && f != nil && f.shadows && errors.As(err, new(mismatchError)) {
				if shadowed == nil {
					shadowed = make(map[*shapeField]error)
				}
				shadowed[f], err = err, d.skipFrom(start)
			}
		}
		if err != nil {
			return err
		}
	}
	for _, err := range shadowed { // order: any error is enough
		return err
	}
	return nil
}

// name reads the name of a field. The result may alias d.b.
func (d *decoder) name() (string, error) {
	b := d.rest()
	if h, ok := parseHeader(b); ok && msgpcode.IsString(b[0]) && h.data <= len(b)-h.size {
		return unsafeString(b[h.size:][:h.data]), d.seek(b[h.size+h.data:])
	}
	return d.dec.DecodeString()
}

// seek continues reading at rest, which is a suffix of d.b.
func (d *decoder) seek(rest []byte) error {
	_, err := d.r.Seek(int64(len(d.b)-len(rest)), io.SeekStart)
	return err
}

// skipFrom continues reading after the first value in rest, which is a suffix of d.b.
func (d *decoder) skipFrom(rest []byte) error {
	if err := d.seek(rest); err != nil {
		return err
	}
	return d.dec.Skip()
}

// fieldsByPosition reads a struct from an array, which may have more or fewer fields at its end.
func (d *decoder) fieldsByPosition(v reflect.Value, s *shape) error {
	n, err := d.dec.DecodeArrayLen()
	if err == nil && s.invalid && d.mode == readAsReleased {
		return errTag
	}
	for i := 0; i < n && err == nil; i++ {
		var f *shapeField
		if i < len(s.fields) {
			f = s.fields[i]
		}
		err = d.field(v, f)
	}
	return err
}

// field reads the field f of v, or skips a value if f is nil.
func (d *decoder) field(v reflect.Value, f *shapeField) error {
	if f == nil {
		h, _ := parseHeader(d.rest())
		isNonemptyString := h.data > 0 && msgpcode.IsString(d.rest()[0])
		d.skipped = d.skipped || h.values > 0 || isNonemptyString
		return d.dec.Skip()
	}
	for _, i := range f.index {
		v = allocate(v)
		v = d.mode.access(v.Field(i))
	}
	read := d.value
	if f.interned {
		read = d.interned
	}
	if err := read(v, f.shape); err != nil {
		return withPath(err, ".%s", f.stored)
	}
	return nil
}

// interned reads a field that is tagged intern. A reference to an earlier string is an extension
// that holds the string's position among all interned strings of the value.
func (d *decoder) interned(v reflect.Value, s *shape) error {
	b := d.rest()
	h, ok := parseHeader(b)
	isReference := ok && b[0] >= msgpcode.FixExt1 && b[0] <= msgpcode.FixExt4
	switch {
	case isReference && d.skipped:
		return errInterned
	case !ok || s.misreads(b, h):
		return d.value(v, s)
	case !isReference && !isStringOrBinary(b[0]) && b[0] != msgpcode.Nil:
		return d.value(v, s)
	}
	d.dec.UseInternedStrings(true)
	defer d.dec.UseInternedStrings(false)
	text, err := d.dec.DecodeString()
	if v.Kind() == reflect.String {
		v.SetString(text)
	} else {
		v.Set(reflect.ValueOf(text))
	}
	return err
}

// member reads the field of v that path leads to, or skips a value if path is empty.
func (d *decoder) member(v reflect.Value, path []*member) error {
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

func (d *decoder) entries(v reflect.Value, s *shape) error {
	n, err := d.dec.DecodeMapLen()
	if err != nil {
		return err
	}
	if v.IsNil() {
		v.Set(reflect.MakeMap(s.typ))
	}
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

// elements reads a slice, or an array of the stored length.
func (d *decoder) elements(v reflect.Value, s *shape) error {
	n, err := d.dec.DecodeArrayLen()
	if err != nil {
		return err
	}
	if s.kind == reflect.Slice {
		v.Set(reflect.MakeSlice(s.typ, n, n))
	}
	for i := range n {
		if err := d.value(v.Index(i), s.elem); err != nil {
			return withPath(err, "[%d]", i)
		}
	}
	return nil
}
