package value

import (
	"bytes"
	"encoding/binary"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// fastReader reads one value by its plan, in one pass. It accepts only the forms that a writer with
// the same type produces, apart from missing and unknown fields. Its methods report whether they
// found what they expected. Anything else is left to decodeValue, which reports every error.
type fastReader struct {
	b   []byte
	pos int

	// Strings are cut from window, which has the same contents as b from offset windowPos.
	window    string
	windowPos int

	// Used only with a mixed plan.
	root        *shape       // shape of the whole value
	parts       *partDecoder // nil until it is needed
	configured  bool         // the program may have set decoder options, so delegate the rest
	hasTimes    bool         // a timestamp was found
	mayHaveZone bool         // a part has times that were not normalized
}

// maxAliased is the largest number of bytes that strings share: either a whole encoding, or a copy
// of a part of a larger one. Sharing saves allocations, but any of the strings keeps all of those
// bytes in memory.
const maxAliased = 256

// readDirect decodes b into the zero value v by a direct plan. If it returns false, it may have set
// part of v. Strings in the result may alias b, but nothing that can be modified does.
func (p *plan) readDirect(b []byte, v reflect.Value) bool {
	r := fastReader{b: b}
	return r.all(p, v)
}

// readMixed is like readDirect for a mixed plan.
func (p *plan) readMixed(b []byte, v reflect.Value) bool {
	defer recoverAsError(new(error))

	r := fastReader{b: b, root: p.shape}
	ok := r.all(p, v)
	if r.parts != nil {
		msgpack.PutDecoder(r.parts.decoder.dec)
	}

	// As in decodeValue, one timestamp also converts the times that registered decoders have made.
	if ok && r.hasTimes && r.mayHaveZone {
		normalize(v, p.shape, readMsgpack)
	}
	return ok
}

func (r *fastReader) all(p *plan, v reflect.Value) bool {
	if len(r.b) <= maxAliased {
		r.window = unsafeString(r.b)
	}
	return r.value(p, v) && r.pos == len(r.b)
}

// pointerTo returns the address of v, whose type is T.
func pointerTo[T any](v reflect.Value) *T {
	p, _ := reflect.TypeAssert[*T](v.Addr())
	return p
}

// value reads the next value into the zero value v.
func (r *fastReader) value(p *plan, v reflect.Value) (ok bool) {
	if r.pos == len(r.b) {
		return false
	}
	if p.delegated || r.configured {
		return r.delegate(p, v)
	}
	c := r.b[r.pos]
	if c == msgpcode.Nil {
		r.pos++
		return p.op >= opBytes || p.op == opAny
	}

	switch p.op {
	case opAny:
		return r.dynamic(p, v)
	case opBool:
		r.pos++
		v.SetBool(c == msgpcode.True)
		return c == msgpcode.True || c == msgpcode.False
	case opInt, opUint:
		return r.integer(p, v)
	case opFloat32:
		if b := r.next(5); b != nil && c == msgpcode.Float {
			v.SetFloat(float64(math.Float32frombits(binary.BigEndian.Uint32(b[1:]))))
			return !math.IsNaN(v.Float()) // as in plan.append
		}
	case opFloat64:
		if b := r.next(9); b != nil && c == msgpcode.Double {
			v.SetFloat(math.Float64frombits(binary.BigEndian.Uint64(b[1:])))
			return true
		}
	case opString:
		s, ok := r.string()
		v.SetString(s)
		return ok
	case opTime:
		*pointerTo[time.Time](v), ok = r.time()
	case opStruct:
		if p.shape.asArray && isArray(c) {
			return r.fieldsByPosition(p, v)
		}
		return r.fieldsByName(p, v)
	case opBytes:
		b, ok := r.bytes()
		v.SetBytes(bytes.Clone(b))
		return ok
	case opByteArray:
		b, ok := r.bytes()
		copy(v.Bytes(), b)
		return ok && len(b) == v.Len()
	case opArray, opStrings, opSlice:
		return r.elements(p, v)
	case opStringMap:
		*pointerTo[map[string]string](v), ok = r.stringMap()
	case opMap:
		return r.entries(p, v)
	case opPointer:
		v.Set(reflect.New(p.elem.typ))
		return r.value(p.elem, v.Elem())
	}
	return ok
}

// next returns the next n bytes, or nil if there are fewer.
func (r *fastReader) next(n int) []byte {
	if n > len(r.b)-r.pos {
		return nil
	}
	r.pos += n
	return r.b[r.pos-n : r.pos]
}

func (r *fastReader) integer(p *plan, v reflect.Value) bool {
	c := r.b[r.pos]
	bits, ok := integerBits(r.next(int(fixedSizes[c])))

	if p.op == opUint {
		v.SetUint(bits)
		return ok && v.Uint() == bits && !isNegative(c, bits)
	}
	n := int64(bits)
	v.SetInt(n)
	return ok && v.Int() == n && isNegative(c, bits) == (n < 0)
}

// bytes reads a string or a byte string. The result aliases r.b.
func (r *fastReader) bytes() ([]byte, bool) {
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

func (r *fastReader) string() (string, bool) {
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

func (r *fastReader) time() (time.Time, bool) {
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
func (r *fastReader) length(isMap bool) (int, bool) {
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

// fieldsByName reads a struct from a map. Fields may be missing, but not repeated or out of order.
//
// Only a mixed plan skips unknown fields. The writer of such a value had another type, and so may
// have used a registered encoder, or a registered decoder may convert its fields.
func (r *fastReader) fieldsByName(p *plan, v reflect.Value) bool {
	skipsUnknown := r.root != nil
	n, ok := r.length(true)
	if n > len(p.fields) && !skipsUnknown {
		return false
	}

	for next := 0; ok && n > 0; n-- {
		rest := unsafeString(r.b[r.pos:])
		i := next
		for i < len(p.fields) && !strings.HasPrefix(rest, p.fields[i].name) {
			i++
		}
		if i == len(p.fields) {
			ok = skipsUnknown && r.unknownField(p.shape)
			continue
		}

		f := &p.fields[i]
		r.pos += len(f.name)
		ok = r.value(f.plan, f.of(v))
		next = i + 1
	}
	return ok
}

// fieldsByPosition reads a struct from an array.
func (r *fastReader) fieldsByPosition(p *plan, v reflect.Value) bool {
	n, ok := r.length(false)
	ok = ok && n == len(p.fields)
	for i := 0; ok && i < n; i++ {
		ok = r.value(p.fields[i].plan, p.fields[i].of(v))
	}
	return ok
}

// unknownField validates and skips the name and value of a field that the struct s lacks.
func (r *fastReader) unknownField(s *shape) bool {
	name, ok := r.bytes()
	if !ok || s.names[string(name)] != nil {
		return false
	}

	check := scanner{b: r.b}
	r.pos, ok = check.value(r.pos, len(r.b), maxPlanDepth, nil)
	r.hasTimes = r.hasTimes || check.hasTimes
	return ok
}

// elements reads an array or a slice.
func (r *fastReader) elements(p *plan, v reflect.Value) bool {
	n, ok := r.length(false)
	switch {
	case !ok || (p.op == opArray && n != v.Len()):
		return false
	case p.op == opStrings: // avoids reflection
		all := make([]string, n)
		for i := 0; ok && i < n; i++ {
			all[i], ok = r.string()
		}
		*pointerTo[[]string](v) = all
		return ok
	case p.op == opSlice:
		v.Set(reflect.MakeSlice(p.typ, n, n))
	}

	for i := 0; ok && i < n; i++ {
		ok = r.value(p.elem, v.Index(i))
	}
	return ok
}

func (r *fastReader) stringMap() (map[string]string, bool) {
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
func (r *fastReader) entries(p *plan, v reflect.Value) bool {
	n, ok := r.length(true)
	if !ok {
		return false
	}

	v.Set(reflect.MakeMapWithSize(p.typ, n))
	key := reflect.New(p.key.typ).Elem()
	for range n {
		key.SetZero()
		elem := reflect.New(p.elem.typ).Elem() // not reused, because a method may keep its receiver
		if !r.value(p.key, key) || !r.value(p.elem, elem) {
			return false
		}
		v.SetMapIndex(key, elem)
	}
	return true
}

// dynamic reads a value of type any, for which no decoder can be registered.
func (r *fastReader) dynamic(p *plan, v reflect.Value) (ok bool) {
	to := pointerTo[any](v)
	switch c := r.b[r.pos]; {
	case msgpcode.IsString(c):
		*to, ok = r.string()
		return ok
	case c == msgpcode.True, c == msgpcode.False:
		*to = c == msgpcode.True
	case msgpcode.IsFixedNum(c):
		*to = int64(int8(c))
	default:
		return r.delegate(p, v)
	}
	r.pos++
	return true
}

// fullWidthCodes has the type code of each kind of number that is always written at its full width.
// For int and uint it has 0, which is the encoding of zero.
var fullWidthCodes = [...]byte{
	reflect.Int8:    msgpcode.Int8,
	reflect.Int16:   msgpcode.Int16,
	reflect.Int32:   msgpcode.Int32,
	reflect.Int64:   msgpcode.Int64,
	reflect.Uint8:   msgpcode.Uint8,
	reflect.Uint16:  msgpcode.Uint16,
	reflect.Uint32:  msgpcode.Uint32,
	reflect.Uint64:  msgpcode.Uint64,
	reflect.Float32: msgpcode.Float,
	reflect.Float64: msgpcode.Double,
}

// scalarSize returns the size of the value at the start of b if it is a common scalar that always
// fits in s, and 0 otherwise.
func (s *shape) scalarSize(b []byte) int {
	switch c := b[0]; {
	case s.isNumber() && c == fullWidthCodes[s.kind]:
		return int(fixedSizes[c])
	case s.kind == reflect.String && msgpcode.IsFixedString(c):
		return 1 + int(c&msgpcode.FixedStrMask)
	case s.kind == reflect.Bool && (c == msgpcode.True || c == msgpcode.False):
		return 1
	case s.isInteger() && c <= msgpcode.PosFixedNumHigh:
		return 1
	case s.kind == reflect.Int && (c == msgpcode.Uint8 || c == msgpcode.Uint16):
		return 2 + int(c-msgpcode.Uint8)
	case c == msgpcode.Bin8 && len(b) > 1 && s.methods.decodes && !s.has.multiValue && !s.has.times:
		return 2 + int(b[1])
	}
	return 0
}

// delegateScalar is like delegate for a value that scalarSize accepts, which needs no scan.
func (r *fastReader) delegateScalar(size int, v reflect.Value) bool {
	if r.parts == nil {
		r.parts = newPartDecoder()
	}
	d := r.parts
	unread := d.start(r.b[r.pos:], size, nil)
	r.pos += size
	return unread >= 0 && d.decoder.dec.DecodeValue(v) == nil && d.input.Len() == unread
}

// delegate reads a part with the general decoder.
func (r *fastReader) delegate(p *plan, v reflect.Value) bool {
	if size := p.shape.scalarSize(r.b[r.pos:]); size > 0 {
		return r.delegateScalar(size, v)
	}

	// A part that would be misread changes how decodeValue reads the parts around it, and an
	// interned string may refer to one of them.
	check := scanner{b: r.b[r.pos:]}
	size, ok := check.value(0, len(check.b), maxPlanDepth, p.shape)
	if !ok || check.misread || check.hasInterned {
		return false
	}

	if r.parts == nil {
		r.parts = newPartDecoder()
	}
	if !r.parts.decode(&check, size, v, p) {
		return false
	}
	r.pos += size
	r.configured = r.configured || p.configures
	r.hasTimes = r.hasTimes || check.hasTimes

	switch {
	case p.walked || !p.shape.needsNormalizing():
	case r.hasTimes || r.root.has.interfaces || r.root.has.walked:
		normalize(v, p.shape, readMsgpack)
	default:
		r.mayHaveZone = true
	}
	return true
}

// partDecoder is the general decoder for the parts of one value.
type partDecoder struct {
	decoder decoder // reads guard
	guard   guardedReader
	input   bytes.Reader
}

func newPartDecoder() *partDecoder {
	d := new(partDecoder)
	d.guard.Reader = &d.input
	d.decoder = decoder{mode: readMsgpack, r: &d.guard, dec: msgpack.GetDecoder()}
	d.decoder.dec.Reset(&d.guard)
	return d
}

// start prepares to read the first size bytes of b. It returns the number of bytes of input that
// must then remain, which is negative if b is too short.
func (d *partDecoder) start(b []byte, size int, opaque []int) (unread int) {
	// One more byte reveals a method that reads several values. The rest is not validated yet.
	b = b[:min(size+1, len(b))]
	d.input.Reset(b)
	d.guard.opaque = opaque
	return len(b) - size
}

// decode reads into v the value of the given size that check has validated.
func (d *partDecoder) decode(check *scanner, size int, v reflect.Value, p *plan) bool {
	unread := d.start(check.b, size, check.opaque)

	var err error
	if p.walked {
		d.decoder.b = check.b[:size+unread]
		err = d.decoder.value(v, p.shape)
	} else {
		err = d.decoder.dec.DecodeValue(v)
	}
	return err == nil && d.input.Len() == unread
}
