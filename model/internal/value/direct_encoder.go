package value

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"reflect"
	"slices"
	"time"
	"unsafe"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// directEncoder writes the same bytes as the msgpack package, without reflection. It handles only the
// common cases, and leaves the others to that package, which therefore defines the results and reports
// every error.
type directEncoder struct {
	plan   *plan
	agrees func() bool // agreesWithPackage, computed once
}

// newDirectEncoder returns an encoder for the type with plan p and shape s, or nil if the output of the
// msgpack package for that type needs sorting or checking.
func newDirectEncoder(p *plan, s *shape, once OnceFunc) *directEncoder {
	if !s.isPlain() {
		return nil
	}
	e := &directEncoder{plan: p}
	e.agrees = cached(once, e.agreesWithPackage)
	return e
}

// append appends the encoding of the value that v points to, and reports whether it could.
func (e *directEncoder) append(b []byte, v unsafe.Pointer) ([]byte, bool) {
	if !e.agrees() {
		return nil, false
	}
	// Most values fit on the stack, so b grows only once.
	var small [512]byte
	if encoded, ok := e.plan.append(small[:0], v, len(small)); ok {
		return append(b, encoded...), true
	}
	return e.plan.append(b, v, len(b)+maxSize)
}

// agreesWithPackage reports whether the msgpack package uses its built-in encoders for the type. The
// program may have replaced some of them with msgpack.Register, and the package has no way to query
// that. The check runs on the first write, so that it comes after the program's registrations.
func (e *directEncoder) agreesWithPackage() bool {
	agreesOn := func(v reflect.Value) bool {
		want, err := encode(nil, v.Elem().Interface())
		got, ok := e.plan.append(nil, v.UnsafePointer(), maxSize)
		return err == nil && ok && bytes.Equal(got, want)
	}
	sample, zero := reflect.New(e.plan.typ), reflect.New(e.plan.typ)
	return e.plan.isUnregistered() &&
		readAll(e.plan.appendSample(nil), e.plan, sample.UnsafePointer()) && agreesOn(sample) && agreesOn(zero)
}

// isUnregistered reports whether all types in p that the program declares are known to have no
// registered encoder. A sample would miss an encoder that treats only some values specially. There is a
// reliable test only for structs.
func (p *plan) isUnregistered() bool {
	switch {
	case p == nil, p.op == opTime, p.typ == reflect.TypeFor[time.Duration]():
		return true
	case p.typ.PkgPath() != "" && (p.op != opStruct || !isInlined(p.typ)):
		return false
	}
	return p.elem.isUnregistered() && !slices.ContainsFunc(p.fields, func(f planField) bool { return !f.plan.isUnregistered() })
}

// isInlined reports whether the msgpack package inlines the struct t where it is embedded. It does so
// only if t has the built-in encoder.
func isInlined(t reflect.Type) bool {
	const name = "EmbeddedToFindRegistrations"
	b, err := func() (_ []byte, err error) {
		defer recoverAsError(&err) // StructOf cannot embed every type
		outer := reflect.StructOf([]reflect.StructField{{Name: name, Type: t, Anonymous: true}})
		return encode(nil, reflect.Zero(outer).Interface())
	}()
	return err == nil && !bytes.Contains(b, []byte(name))
}

// append appends the encoding of the value at v. It returns false if b would become longer than limit,
// or if the value must be left to the msgpack package.
//
// It must not recurse through another function, because the compiler would then move b to the heap.
func (p *plan) append(b []byte, v unsafe.Pointer, limit int) (_ []byte, ok bool) {
	if p.op >= opBytes && isNilAt(v) {
		return append(b, msgpcode.Nil), len(b) < limit
	}
	ok = true
	switch p.op {
	case opBool:
		b = appendBool(b, *(*bool)(v))
	case opInt, opUint:
		b = p.appendInteger(b, v)
	case opFloat32:
		b = binary.BigEndian.AppendUint32(append(b, msgpcode.Float), *(*uint32)(v))
		ok = !math.IsNaN(float64(*(*float32)(v))) // the msgpack package may change the bits of a NaN
	case opFloat64:
		b = binary.BigEndian.AppendUint64(append(b, msgpcode.Double), *(*uint64)(v))
	case opString:
		b, ok = appendString(b, *(*string)(v), limit)
	case opTime:
		b = appendTime(b, (*time.Time)(v))
	case opBytes:
		b, ok = appendData(b, msgpcode.Bin8, unsafeString(*(*[]byte)(v)), limit)
	case opByteArray:
		b, ok = appendData(b, msgpcode.Bin8, unsafe.String((*byte)(v), p.size), limit)
	case opStruct:
		b = p.appendStructHeader(b, v)
		for i := 0; ok && i < len(p.fields); i++ {
			f := &p.fields[i]
			if !p.asArray {
				if f.isOmitted(v) {
					continue
				}
				b = append(b, f.name...)
			}
			b, ok = f.plan.append(b, offsetOf(v, f.offset, f.plan), limit)
		}
	case opArray, opStrings, opSlice:
		first, n := p.elements(v)
		b, ok = appendLength(b, msgpcode.FixedArrayLow, msgpcode.Array16, n), n <= limit
		for i := 0; ok && i < n; i++ {
			b, ok = p.elem.append(b, offsetOf(first, uintptr(i)*p.elem.size, p.elem), limit)
		}
	case opStringMap, opMap:
		b, ok = p.appendEntries(b, v, limit)
	case opPointer:
		b, ok = p.elem.append(b, *(*unsafe.Pointer)(v), limit)
	}
	return b, ok && len(b) <= limit
}

// isNilAt reports whether the slice, map, or pointer at v is nil. Each begins with a pointer.
func isNilAt(v unsafe.Pointer) bool { return *(*unsafe.Pointer)(v) == nil }

func (p *plan) appendStructHeader(b []byte, v unsafe.Pointer) []byte {
	if p.asArray {
		return appendLength(b, msgpcode.FixedArrayLow, msgpcode.Array16, len(p.fields))
	}
	return appendLength(b, msgpcode.FixedMapLow, msgpcode.Map16, p.countFields(v))
}

// countFields returns the number of fields of the struct at v that are not omitted.
func (p *plan) countFields(v unsafe.Pointer) (n int) {
	for i := range p.fields {
		if !p.fields[i].isOmitted(v) {
			n++
		}
	}
	return n
}

// isOmitted reports whether the omitempty option applies to this field of the struct at v.
func (f *planField) isOmitted(v unsafe.Pointer) bool { return f.omitEmpty && f.isEmpty(v) }

// isEmpty reports whether the msgpack package considers this field of the struct at v empty. It would
// call an IsZero method, but a type that has one is irregular here, unless it is a time.
func (f *planField) isEmpty(v unsafe.Pointer) bool {
	p := f.plan
	v = offsetOf(v, f.offset, p)
	switch p.op {
	case opBool:
		return !*(*bool)(v)
	case opInt, opUint:
		return p.integer(v) == 0
	case opFloat32:
		return *(*float32)(v) == 0
	case opFloat64:
		return *(*float64)(v) == 0
	case opString:
		return *(*string)(v) == ""
	case opTime:
		return (*time.Time)(v).IsZero()
	case opStruct:
		return p.countFields(v) == 0
	case opArray, opByteArray:
		return p.typ.Len() == 0
	case opStringMap:
		return len(*(*map[string]string)(v)) == 0
	case opMap:
		return len(*(*map[string]bool)(v)) == 0
	case opPointer:
		if isNilAt(v) {
			return true
		}
		return p.elem.op == opTime && (*(**time.Time)(v)).IsZero()
	}
	return (*sliceHeader)(v).len == 0
}

// elements returns the address of the first element of the array or slice at v, and their number.
func (p *plan) elements(v unsafe.Pointer) (first unsafe.Pointer, n int) {
	if p.op == opArray {
		return v, p.typ.Len()
	}
	return (*sliceHeader)(v).data, (*sliceHeader)(v).len
}

// appendEntries appends a map[string]string or a map[string]bool. A plain type has no other maps.
func (p *plan) appendEntries(b []byte, v unsafe.Pointer, limit int) ([]byte, bool) {
	if p.op == opStringMap {
		return appendMap(b, *(*map[string]string)(v), limit)
	}
	return appendMap(b, *(*map[string]bool)(v), limit)
}

func appendMap[V string | bool](b []byte, m map[string]V, limit int) (_ []byte, ok bool) {
	if 2*len(m) > limit-len(b) { // too large, so skip the sort
		return b, false
	}
	keys := slices.Grow(make([]string, 0, 16), len(m))
	for key := range m { // order: sorted below
		keys = append(keys, key)
	}
	slices.Sort(keys)
	b, ok = appendLength(b, msgpcode.FixedMapLow, msgpcode.Map16, len(keys)), true
	for i := 0; ok && i < len(keys); i++ {
		if b, ok = appendString(b, keys[i], limit); !ok {
			break
		}
		switch v := any(m[keys[i]]).(type) {
		case string:
			b, ok = appendString(b, v, limit)
		case bool:
			b = appendBool(b, v)
		}
	}
	return b, ok
}

// integer returns the integer at v, extended to 64 bits. A signed integer is sign-extended.
func (p *plan) integer(v unsafe.Pointer) uint64 {
	var n uint64
	switch p.size {
	case 1:
		n = uint64(*(*uint8)(v))
	case 2:
		n = uint64(*(*uint16)(v))
	case 4:
		n = uint64(*(*uint32)(v))
	default:
		n = *(*uint64)(v)
	}
	if unused := 64 - 8*p.size; p.op == opInt {
		return uint64(int64(n<<unused) >> unused)
	}
	return n
}

func (p *plan) appendInteger(b []byte, v unsafe.Pointer) []byte {
	n := p.integer(v)
	size := uint(p.size)
	signed := p.op == opInt
	if p.compact {
		signed = signed && int64(n) < 0
		if n <= math.MaxInt8 || (signed && int64(n) >= -32) {
			return append(b, byte(n))
		}
		needed := bits.Len64(n)
		if signed {
			needed = bits.Len64(^n) + 1
		}
		size = 1 << bits.Len(uint(needed-1)/8)
	}
	code := msgpcode.Uint8
	if signed {
		code = msgpcode.Int8
	}
	var all [8]byte
	binary.BigEndian.PutUint64(all[:], n)
	return append(append(b, code+byte(bits.TrailingZeros(size))), all[8-size:]...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, msgpcode.True)
	}
	return append(b, msgpcode.False)
}

func appendTime(b []byte, t *time.Time) []byte {
	sec, nsec := uint64(t.Unix()), uint64(t.Nanosecond())
	switch {
	case sec>>32 == 0 && nsec == 0:
		return binary.BigEndian.AppendUint32(append(b, msgpcode.FixExt4, timeExtension), uint32(sec))
	case sec>>34 == 0:
		return binary.BigEndian.AppendUint64(append(b, msgpcode.FixExt8, timeExtension), nsec<<34|sec)
	}
	b = binary.BigEndian.AppendUint32(append(b, msgpcode.Ext8, 12, timeExtension), uint32(nsec))
	return binary.BigEndian.AppendUint64(b, sec)
}

func appendString(b []byte, s string, limit int) ([]byte, bool) {
	if len(s) <= int(msgpcode.FixedStrMask) {
		return append(append(b, msgpcode.FixedStrLow|byte(len(s))), s...), true
	}
	return appendData(b, msgpcode.Str8, s, limit)
}

// appendData appends s after its length, unless s alone would make b longer than limit. The argument
// code8 is the format code for an 8-bit length. The next two codes are for 16-bit and 32-bit lengths.
func appendData(b []byte, code8 byte, s string, limit int) ([]byte, bool) {
	switch {
	case len(s) > limit-len(b):
		return b, false
	case len(s) <= math.MaxUint8:
		b = append(b, code8, byte(len(s)))
	default:
		b = appendLongLength(b, code8+1, len(s))
	}
	return append(b, s...), true
}

// appendLength appends the header of an array or a map.
func appendLength(b []byte, fixed, code16 byte, n int) []byte {
	if n < 16 {
		return append(b, fixed|byte(n))
	}
	return appendLongLength(b, code16, n)
}

// appendLongLength appends a length of 16 bits after code16, or one of 32 bits after the next code.
func appendLongLength(b []byte, code16 byte, n int) []byte {
	if n <= math.MaxUint16 {
		return binary.BigEndian.AppendUint16(append(b, code16), uint16(n))
	}
	return binary.BigEndian.AppendUint32(append(b, code16+1), uint32(n))
}
