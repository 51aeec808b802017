package value

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// plan tells directDecoder and directEncoder how a type is laid out in memory.
type plan struct {
	op     op
	typ    reflect.Type
	size   uintptr
	key    *plan // key of a map
	elem   *plan // element of a map, slice, array, or pointer
	fields []planField

	asArray bool // a struct is written without the names of its fields
	compact bool // an integer is written in its shortest form instead of at its full width
}

type planField struct {
	name      string // in msgpack, with its header
	offset    uintptr
	plan      *plan
	omitEmpty bool
}

// op is the way in which a value is read and written.
type op uint8

const (
	opBool op = iota
	opInt
	opUint
	opFloat32
	opFloat64
	opString
	opTime
	opStruct
	opArray
	opByteArray
	// The rest can be nil.
	opBytes
	opStrings
	opSlice
	opStringMap
	opMap
	opPointer
)

// maxPlanDepth keeps the values that a plan reads well within maxDepth.
const maxPlanDepth = 16

// newPlan returns the plan for the regular type t, whose shape is s. The result is nil if t is
// recursive or too deep. The types in path contain t.
func newPlan(t reflect.Type, s *shape, path []reflect.Type) *plan {
	if len(path) == maxPlanDepth || slices.Contains(path, t) {
		return nil
	}
	path = append(path, t)
	p, ok := &plan{typ: t, size: t.Size()}, true
	inner := func(t reflect.Type, s *shape) *plan {
		if !ok {
			return nil
		}
		in := newPlan(t, s, path)
		ok = in != nil
		return in
	}
	switch k := t.Kind(); {
	case k == reflect.Pointer:
		p.op, p.elem = opPointer, inner(t.Elem(), s)
	case t == reflect.TypeFor[time.Time]():
		p.op = opTime
	case k == reflect.Bool:
		p.op = opBool
	case k >= reflect.Int && k <= reflect.Int64:
		p.op, p.compact = opInt, k == reflect.Int
	case k >= reflect.Uint && k <= reflect.Uint64:
		p.op, p.compact = opUint, k == reflect.Uint
	case k == reflect.Float32:
		p.op = opFloat32
	case k == reflect.Float64:
		p.op = opFloat64
	case k == reflect.String:
		p.op = opString
	case k == reflect.Struct:
		p.op, p.asArray = opStruct, s.asArray
		for _, f := range s.fields {
			in, offset := t, uintptr(0)
			for _, i := range f.index { // a regular struct embeds no pointers
				in, offset = in.Field(i).Type, offset+in.Field(i).Offset
			}
			p.fields = append(p.fields, planField{encodeName(f.stored), offset, inner(in, f.shape), f.omitEmpty})
		}
	case k == reflect.Array && s.isBytes():
		p.op = opByteArray
	case k == reflect.Array:
		p.op = opArray
		p.elem = inner(t.Elem(), s.elem)
	case k == reflect.Slice && s.isBytes():
		p.op = opBytes
	case k == reflect.Slice:
		p.op = opSlice
		p.elem = inner(t.Elem(), s.elem)
		if t.Elem() == reflect.TypeFor[string]() {
			p.op = opStrings
		}
	case k == reflect.Map:
		p.op = opMap
		p.key = inner(t.Key(), s.key)
		p.elem = inner(t.Elem(), s.elem)
		if t == reflect.TypeFor[map[string]string]() {
			p.op = opStringMap
		}
	default:
		return nil
	}
	if !ok {
		return nil
	}
	return p
}

// encodeName returns a field's name as the msgpack package writes it.
func encodeName(name string) string {
	b, _ := msgpack.Marshal(name) // cannot fail for a string
	return string(b)
}

// appendSample appends the encoding of a value in which every part is set.
func (p *plan) appendSample(b []byte) []byte {
	n := byte(1 + len(b)%100) // varies among the fields
	switch p.op {
	case opBool:
		return append(b, msgpcode.True)
	case opInt, opUint:
		return append(b, n)
	case opFloat32:
		return append(b, msgpcode.Float, 0x40, 0, 0, n)
	case opFloat64:
		return append(b, msgpcode.Double, 0x40, 0, 0, 0, 0, 0, 0, n)
	case opString:
		return append(b, msgpcode.FixedStrLow+4, ' ', 'A', 'a', n)
	case opTime:
		return append(b, msgpcode.FixExt4, timeExtension, 0, 0, 0, n)
	case opBytes:
		return append(b, msgpcode.Bin8, 1, n)
	case opByteArray:
		return append(binary.BigEndian.AppendUint32(append(b, msgpcode.Bin32), uint32(p.size)), bytes.Repeat([]byte{n}, int(p.size))...)
	case opArray:
		b = binary.BigEndian.AppendUint32(append(b, msgpcode.Array32), uint32(p.typ.Len()))
		for range p.typ.Len() {
			b = p.elem.appendSample(b)
		}
		return b
	case opStruct:
		b = append(b, msgpcode.Map16, byte(len(p.fields)>>8), byte(len(p.fields)))
		for _, f := range p.fields {
			b = f.plan.appendSample(append(b, f.name...))
		}
		return b
	case opStringMap, opMap:
		return p.elem.appendSample(p.key.appendSample(append(b, msgpcode.FixedMapLow+1)))
	case opPointer:
		return p.elem.appendSample(b)
	}
	return p.elem.appendSample(append(b, msgpcode.FixedArrayLow+1))
}
