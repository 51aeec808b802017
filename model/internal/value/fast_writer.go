package value

import (
	"encoding/binary"
	"math"
	"math/bits"
	"reflect"
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// append appends the encoding of the addressable value v by a direct plan. The bytes are those of
// the msgpack package's built-in encoders. It returns false if b would become longer than limit, or
// if v must be left to that package, which reports every error.
func (p *plan) append(b []byte, v reflect.Value, limit int) (_ []byte, ok bool) {
	if p.op >= opBytes && v.IsNil() {
		return append(b, msgpcode.Nil), len(b) < limit
	}

	ok = true
	switch p.op {
	case opBool:
		b = appendBool(b, v.Bool())
	case opInt, opUint:
		b = p.appendNumber(b, v)
	case opFloat32:
		b = binary.BigEndian.AppendUint32(append(b, msgpcode.Float), math.Float32bits(float32(v.Float())))
		ok = !math.IsNaN(v.Float()) // released nodes leave such a value to the msgpack package
	case opFloat64:
		b = binary.BigEndian.AppendUint64(append(b, msgpcode.Double), math.Float64bits(v.Float()))
	case opString:
		b, ok = appendString(b, v.String(), limit)
	case opTime:
		b = appendTime(b, *pointerTo[time.Time](v))
	case opBytes, opByteArray:
		b, ok = appendData(b, msgpcode.Bin8, unsafeString(v.Bytes()), limit)
	case opStruct:
		b, ok = p.appendStruct(b, v, limit)
	case opArray, opStrings, opSlice:
		n := v.Len()
		b = appendLength(b, msgpcode.FixedArrayLow, msgpcode.Array16, n)
		for i := 0; ok && i < n; i++ {
			b, ok = p.elem.append(b, v.Index(i), limit)
		}
	case opStringMap:
		b, ok = appendMap(b, v.Interface().(map[string]string), limit)
	case opMap: // a plain type has no other maps
		b, ok = appendMap(b, v.Interface().(map[string]bool), limit)
	case opPointer:
		b, ok = p.elem.append(b, v.Elem(), limit)
	}
	return b, ok && len(b) <= limit
}

func (p *plan) appendStruct(b []byte, v reflect.Value, limit int) (_ []byte, ok bool) {
	if p.shape.asArray {
		b = appendLength(b, msgpcode.FixedArrayLow, msgpcode.Array16, len(p.fields))
	} else {
		b = appendLength(b, msgpcode.FixedMapLow, msgpcode.Map16, p.countFields(v))
	}

	ok = true
	for i := 0; ok && i < len(p.fields); i++ {
		f := &p.fields[i]
		field := f.of(v)
		if !p.shape.asArray {
			if f.omitEmpty && f.plan.isEmpty(field) {
				continue
			}
			b = append(b, f.name...)
		}
		b, ok = f.plan.append(b, field, limit)
	}
	return b, ok
}

// countFields returns the number of fields of the struct v that are not omitted.
func (p *plan) countFields(v reflect.Value) (n int) {
	for i := range p.fields {
		if f := &p.fields[i]; !f.omitEmpty || !f.plan.isEmpty(f.of(v)) {
			n++
		}
	}
	return n
}

// isEmpty reports whether the msgpack package considers v empty. It would call an IsZero method,
// but a type that has one is irregular here, unless it is a time.
func (p *plan) isEmpty(v reflect.Value) bool {
	switch p.op {
	case opBool, opInt, opUint, opFloat32, opFloat64:
		return v.IsZero()
	case opTime:
		return pointerTo[time.Time](v).IsZero()
	case opStruct:
		return p.countFields(v) == 0
	case opPointer:
		return v.IsNil() || (p.elem.op == opTime && p.elem.isEmpty(v.Elem()))
	}
	return v.Len() == 0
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

// appendNumber appends an int or uint in its shortest form, and other integers at their full width.
func (p *plan) appendNumber(b []byte, v reflect.Value) []byte {
	switch {
	case v.Kind() == reflect.Int:
		return appendShortest(b, uint64(v.Int()), v.Int() < 0)
	case v.Kind() == reflect.Uint:
		return appendShortest(b, v.Uint(), false)
	case p.op == opInt:
		return appendInteger(b, msgpcode.Int8, uint64(v.Int()), uint(p.typ.Size()))
	}
	return appendInteger(b, msgpcode.Uint8, v.Uint(), uint(p.typ.Size()))
}

// appendShortest appends the shortest form of the integer whose two's complement bits are n.
func appendShortest(b []byte, n uint64, negative bool) []byte {
	if n <= math.MaxInt8 || (negative && int64(n) >= -32) {
		return append(b, byte(n))
	}

	sizeFor := func(width int) uint { return 1 << bits.Len(uint(width-1)/8) }
	if negative {
		return appendInteger(b, msgpcode.Int8, n, sizeFor(bits.Len64(^n)+1))
	}
	return appendInteger(b, msgpcode.Uint8, n, sizeFor(bits.Len64(n)))
}

// appendInteger appends n in 1, 2, 4, or 8 bytes. The argument code8 is the code for one byte.
func appendInteger(b []byte, code8 byte, n uint64, size uint) []byte {
	var all [8]byte
	binary.BigEndian.PutUint64(all[:], n)
	b = append(b, code8+byte(bits.TrailingZeros(size)))
	return append(b, all[8-size:]...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, msgpcode.True)
	}
	return append(b, msgpcode.False)
}

func appendTime(b []byte, t time.Time) []byte {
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
