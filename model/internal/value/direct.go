package value

import (
	"bytes"
	"encoding/binary"
	"math"
	"reflect"
	"strings"
	"time"
	"unsafe"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// directDecoder decodes a regular type in one pass, without the msgpack package. It accepts only
// the forms that a writer with the same type produces, apart from missing or unknown fields.
// Anything else, including all invalid input, is left to mixedDecoder and then to decodeValue,
// which therefore defines the results and reports every error.
type directDecoder struct {
	plan  *plan
	shape *shape
	scope func() directScope // checkRegistrations, computed once
}

// A directScope says which values a directDecoder may read.
type directScope struct {
	agrees       bool // those that were written with its own type
	skipsUnknown bool // also those with unknown fields
}

// newDirectDecoder returns a decoder for t, whose shape is s, or nil if it cannot read that type.
func newDirectDecoder(t reflect.Type, s *shape, once OnceFunc) *directDecoder {
	if s.has.irregular || s.has.recursive {
		return nil
	}
	p := newPlan(t, s, nil)
	if p == nil {
		return nil
	}
	d := &directDecoder{plan: p, shape: s}
	d.scope = cached(once, d.checkRegistrations)
	return d
}

// decode decodes b into the zero value that v points to. If it returns false, it may have set part
// of that value. Strings in the result may alias b, but nothing that can be modified does.
func (d *directDecoder) decode(b []byte, v unsafe.Pointer) bool {
	scope := d.scope()
	if !scope.agrees {
		return false
	}
	r := directReader{b: b, skipsUnknown: scope.skipsUnknown}
	return r.all(d.plan, v)
}

// checkRegistrations reports how far d agrees with the decoders that the program has registered. It
// waits for the first read, because the msgpack package ignores later registrations.
func (d *directDecoder) checkRegistrations() directScope {
	if !d.plan.agreesOnSample() {
		return directScope{}
	}

	// A registered decoder may agree on the sample, but convert the values of another version of
	// the type. If there may be one, such values are left to mixedDecoder.
	isMixed := make(mixedPlanner).plan(d.plan.typ, d.shape).mixed
	return directScope{agrees: true, skipsUnknown: !isMixed}
}

func readAll(b []byte, p *plan, v unsafe.Pointer) bool {
	r := directReader{b: b}
	return r.all(p, v)
}

// directReader reads one value by its plan. Its methods report whether they found what they
// expected.
type directReader struct {
	b            []byte
	pos          int
	skipsUnknown bool // unknown fields are accepted

	// Strings are cut from window, which has the same contents as b from offset windowPos.
	window    string
	windowPos int

	// Used only by mixedDecoder.
	root  *shape       // shape of the whole value
	parts *partDecoder // nil until it is needed
}

// maxAliased is the largest number of bytes that strings share: either a whole encoding, or a copy
// of a part of a larger one. Sharing saves allocations, but any of the strings keeps all of those
// bytes in memory.
const maxAliased = 256

// all reads the whole input into the zero value that v points to.
func (r *directReader) all(p *plan, v unsafe.Pointer) bool {
	if len(r.b) <= maxAliased {
		r.window = unsafeString(r.b)
	}
	return r.value(p, v) && r.pos == len(r.b)
}

// value reads the next value into the zero value that v points to.
func (r *directReader) value(p *plan, v unsafe.Pointer) (ok bool) {
	if r.pos == len(r.b) {
		return false
	}
	c := r.b[r.pos]
	if c == msgpcode.Nil && p.op < opBinary {
		r.pos++
		return p.op >= opBytes
	}
	switch p.op {
	case opBool:
		r.pos++
		*(*bool)(v) = c == msgpcode.True
		return c == msgpcode.True || c == msgpcode.False
	case opInt, opUint:
		return r.integer(p, v)
	case opFloat32:
		if b := r.next(5); b != nil && c == msgpcode.Float {
			f := math.Float32frombits(binary.BigEndian.Uint32(b[1:]))
			*(*float32)(v) = f
			return !math.IsNaN(float64(f)) // the msgpack package may change the bits of a NaN
		}
	case opFloat64:
		if b := r.next(9); b != nil && c == msgpcode.Double {
			*(*float64)(v) = math.Float64frombits(binary.BigEndian.Uint64(b[1:]))
			return true
		}
	case opString:
		*(*string)(v), ok = r.string()
	case opTime:
		*(*time.Time)(v), ok = r.time()
	case opStruct:
		return r.fields(p, v)
	case opBytes:
		b, ok := r.bytes()
		*(*[]byte)(v) = bytes.Clone(b)
		return ok
	case opByteArray:
		b, ok := r.bytes()
		return ok && len(b) == int(p.size) && copy(unsafe.Slice((*byte)(v), p.size), b) == len(b)
	case opArray, opStrings, opSlice:
		return r.elements(p, v)
	case opStringMap:
		*(*map[string]string)(v), ok = r.stringMap()
	case opMap:
		return r.entries(p, v)
	case opPointer:
		to := reflect.New(p.elem.typ).UnsafePointer()
		*(*unsafe.Pointer)(v) = to
		return r.value(p.elem, to)
	case opBinary, opText:
		return r.unmarshaler(p, v)
	case opAny:
		return r.dynamic(p, v)
	case opGeneral:
		return r.general(p, v)
	}
	return ok
}

// next returns the next n bytes, or nil if there are fewer.
func (r *directReader) next(n int) []byte {
	if n > len(r.b)-r.pos {
		return nil
	}
	r.pos += n
	return r.b[r.pos-n : r.pos]
}

func (r *directReader) integer(p *plan, v unsafe.Pointer) bool {
	c, size := r.b[r.pos], 1
	if c >= msgpcode.Uint8 && c <= msgpcode.Int64 {
		size += 1 << ((c - msgpcode.Uint8) % 4)
	}
	bits, ok := integerBits(r.next(size))
	switch p.size {
	case 1:
		*(*uint8)(v) = uint8(bits)
	case 2:
		*(*uint16)(v) = uint16(bits)
	case 4:
		*(*uint32)(v) = uint32(bits)
	default:
		*(*uint64)(v) = bits
	}
	unused, negative := 64-8*p.size, isNegative(c, bits)
	if p.op == opUint {
		return ok && !negative && bits<<unused>>unused == bits
	}
	n := int64(bits)
	return ok && negative == (n < 0) && n<<unused>>unused == n
}

// bytes reads a string or a byte string. The result aliases r.b.
func (r *directReader) bytes() ([]byte, bool) {
	if r.pos == len(r.b) {
		return nil, false
	}
	c := r.b[r.pos]
	size, n := 1, int(c&msgpcode.FixedStrMask)
	if !msgpcode.IsFixedString(c) {
		h, ok := parseLongHeader(r.b[r.pos:])
		if !ok || !isStringOrBinary(c) {
			return nil, false
		}
		size, n = h.size, h.data
	}
	r.pos += size
	b := r.next(n)
	return b, b != nil
}

func (r *directReader) string() (string, bool) {
	// Fast path: a short string, not empty, that lies in the window.
	if at := r.pos - r.windowPos; at < len(r.window) {
		rest := r.window[at+1:]
		n := int(r.window[at] - msgpcode.FixedStrLow)
		if n > 0 && n <= int(msgpcode.FixedStrMask) && n <= len(rest) {
			r.pos += 1 + n
			return rest[:n], true
		}
	}

	if r.pos < len(r.b) && msgpcode.IsBin(r.b[r.pos]) {
		return "", false
	}
	b, ok := r.bytes()
	if len(b) == 0 {
		return "", ok
	}

	start := r.pos - len(b)
	if r.pos > r.windowPos+len(r.window) {
		if len(b) > maxAliased/4 { // too few such strings fit in a window
			return string(b), true
		}
		r.window = string(r.b[start:min(start+maxAliased, len(r.b))])
		r.windowPos = start
	}
	return r.window[start-r.windowPos:][:len(b)], true
}

func (r *directReader) time() (time.Time, bool) {
	var sec, nsec uint64
	switch b := r.b[r.pos:]; {
	case len(b) >= 6 && b[0] == msgpcode.FixExt4 && b[1] == timeExtension:
		sec = uint64(binary.BigEndian.Uint32(b[2:]))
		r.pos += 6
	case len(b) >= 10 && b[0] == msgpcode.FixExt8 && b[1] == timeExtension:
		both := binary.BigEndian.Uint64(b[2:])
		sec, nsec = both&(1<<34-1), both>>34
		r.pos += 10
	case len(b) >= 15 && b[0] == msgpcode.Ext8 && b[1] == 12 && b[2] == timeExtension:
		sec, nsec = binary.BigEndian.Uint64(b[7:]), uint64(binary.BigEndian.Uint32(b[3:]))
		r.pos += 15
	default:
		return time.Time{}, false
	}
	return time.Unix(int64(sec), int64(nsec)).UTC(), true
}

// length reads the header of a map or an array, and returns its number of entries or elements.
func (r *directReader) length(isMap bool) (int, bool) {
	switch c := r.b[r.pos]; {
	case isMap && msgpcode.IsFixedMap(c), !isMap && msgpcode.IsFixedArray(c):
		r.pos++
		return int(c & msgpcode.FixedArrayMask), true
	case isMap && (c == msgpcode.Map16 || c == msgpcode.Map32), !isMap && (c == msgpcode.Array16 || c == msgpcode.Array32):
		h, ok := parseLongHeader(r.b[r.pos:])
		r.pos += h.size
		ok = ok && h.values >= 0 && h.values <= len(r.b)-r.pos // each value takes at least one byte
		if isMap {
			return h.values / 2, ok
		}
		return h.values, ok
	}
	return 0, false
}

// fields reads a struct. Fields may be missing, but not repeated or out of order.
func (r *directReader) fields(p *plan, v unsafe.Pointer) bool {
	n, ok := r.length(true)
	for next := 0; ok && n > 0; n-- {
		rest := unsafeString(r.b[r.pos:])
		i := next
		for i < len(p.fields) && !strings.HasPrefix(rest, p.fields[i].name) {
			i++
		}
		if i == len(p.fields) {
			ok = r.skipsUnknown && r.unknownField(p.shape)
			continue
		}

		f := &p.fields[i]
		r.pos += len(f.name)
		ok = r.value(f.plan, offsetOf(v, f.offset, f.plan))
		next = i + 1
	}
	return ok
}

// unknownField validates and skips the name and value of a field that the struct s lacks.
func (r *directReader) unknownField(s *shape) bool {
	name, ok := r.bytes()
	if !ok || s.names[string(name)] != nil {
		return false
	}

	check := scanner{b: r.b}
	r.pos, ok = check.value(r.pos, len(r.b), maxPlanDepth, nil)
	return ok
}

// offsetOf returns the address of a part of the value at v. A part of size zero gets v itself,
// because its address could be past the end of the value.
func offsetOf(v unsafe.Pointer, offset uintptr, part *plan) unsafe.Pointer {
	if part.size == 0 {
		return v
	}
	return unsafe.Add(v, offset)
}

// sliceHeader is the layout of a slice.
type sliceHeader struct {
	data     unsafe.Pointer
	len, cap int
}

// elements reads an array or a slice.
func (r *directReader) elements(p *plan, v unsafe.Pointer) bool {
	n, ok := r.length(false)
	switch {
	case !ok || (p.op == opArray && n != p.typ.Len()):
		return false
	case p.op == opStrings: // avoids reflection
		all := make([]string, n)
		for i := 0; ok && i < n; i++ {
			all[i], ok = r.string()
		}
		*(*[]string)(v) = all
		return ok
	case p.op == opSlice:
		data := reflect.MakeSlice(p.typ, n, n).UnsafePointer()
		*(*sliceHeader)(v) = sliceHeader{data, n, n}
		v = data
	}
	for i := 0; ok && i < n; i++ {
		ok = r.value(p.elem, offsetOf(v, uintptr(i)*p.elem.size, p.elem))
	}
	return ok
}

func (r *directReader) stringMap() (map[string]string, bool) {
	n, ok := r.length(true)
	if !ok {
		return nil, false
	}
	all := make(map[string]string, n)
	for range n {
		key, hasKey := r.string()
		all[key], ok = r.string()
		if !ok || !hasKey {
			return nil, false
		}
	}
	return all, true
}

// entries reads a map.
func (r *directReader) entries(p *plan, v unsafe.Pointer) bool {
	n, ok := r.length(true)
	if !ok {
		return false
	}
	all := reflect.MakeMapWithSize(p.typ, n)
	key := reflect.New(p.key.typ)
	var elem reflect.Value
	for i := range n {
		// An unmarshal method may keep its receiver, which therefore cannot be reused.
		if i == 0 || p.elem.mixed {
			elem = reflect.New(p.elem.typ)
		} else {
			elem.Elem().SetZero()
		}

		if !r.value(p.key, key.UnsafePointer()) || !r.value(p.elem, elem.UnsafePointer()) {
			return false
		}
		all.SetMapIndex(key.Elem(), elem.Elem())
	}
	*(*unsafe.Pointer)(v) = all.UnsafePointer()
	return true
}
