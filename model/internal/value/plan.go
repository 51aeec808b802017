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

// plan tells directReader and directEncoder how a type is laid out in memory.
type plan struct {
	op     op
	typ    reflect.Type
	shape  *shape
	size   uintptr
	key    *plan // key of a map
	elem   *plan // element of a map, slice, array, or pointer
	fields []planField

	asArray bool // a struct is written without the names of its fields
	compact bool // an integer is written in its shortest form instead of at its full width

	// Set only by mixedPlanner.
	mixed  bool // this plan or one inside it has an op that only mixedDecoder supports
	walked bool // the general decoder walks the parent, and does not leave it to msgpack
	height int  // number of levels of plans inside this one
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
	// The rest are only for mixedDecoder.
	opBinary // UnmarshalBinary
	opText   // UnmarshalText
	opAny
	opGeneral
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
	p, ok := &plan{typ: t, shape: s, size: t.Size()}, true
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
			p.addField(f, inner(f.typ, f.shape))
		}
	case k == reflect.Array && s.isBytes():
		p.op = opByteArray
	case k == reflect.Slice && s.isBytes():
		p.op = opBytes
	case k == reflect.Array, k == reflect.Slice:
		p.op = containerOp(t)
		p.elem = inner(t.Elem(), s.elem)
	case k == reflect.Map:
		p.op = containerOp(t)
		p.key = inner(t.Key(), s.key)
		p.elem = inner(t.Elem(), s.elem)
	default:
		return nil
	}
	if !ok {
		return nil
	}
	return p
}

// containerOp returns the op for a pointer, a map, or an array or slice that does not hold bytes.
func containerOp(t reflect.Type) op {
	switch k := t.Kind(); {
	case k == reflect.Pointer:
		return opPointer
	case k == reflect.Array:
		return opArray
	case k == reflect.Slice && t.Elem() == reflect.TypeFor[string]():
		return opStrings
	case k == reflect.Slice:
		return opSlice
	case t == reflect.TypeFor[map[string]string]():
		return opStringMap
	}
	return opMap
}

// addField adds f, whose plan is part, to the plan of a struct that embeds no pointers.
func (p *plan) addField(f *shapeField, part *plan) {
	in, offset := p.typ, uintptr(0)
	for _, i := range f.index {
		offset += in.Field(i).Offset
		in = in.Field(i).Type
	}
	p.fields = append(p.fields, planField{encodeName(f.stored), offset, part, f.omitEmpty})
}

// encodeName returns a field's name as the msgpack package writes it.
func encodeName(name string) string {
	b, _ := msgpack.Marshal(name) // cannot fail for a string
	return string(b)
}

// agreesOnSample reports whether decodeValue gives the same result as p for a sample value. It may
// not if the program has called msgpack.Register for one of the types, which cannot be queried.
func (p *plan) agreesOnSample() bool {
	b := p.appendSample(nil)
	direct, general := reflect.New(p.typ), reflect.New(p.typ)
	return readAll(b, p, direct.UnsafePointer()) &&
		decodeValue(b, general.Interface(), p.shape) == nil &&
		reflect.DeepEqual(direct.Interface(), general.Interface())
}

// hasSample reports whether a valid encoding of the type is known.
func (p *plan) hasSample() bool { return p.op < opBinary }

// appendSample appends the encoding of a value in which every part that has a sample is set.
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
		lacksSample := func(f planField) bool { return !f.plan.hasSample() }
		fields := slices.DeleteFunc(slices.Clone(p.fields), lacksSample)
		b = append(b, msgpcode.Map16, byte(len(fields)>>8), byte(len(fields)))
		for _, f := range fields {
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
