package value

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"slices"
	"unsafe"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

const (
	// maxDepth is the maximum nesting of arrays and maps in a value.
	maxDepth = 100
	// extensionDepth is the number of nesting levels that one extension counts as.
	extensionDepth = maxDepth / 4
	// timeExtension is the extension type of a timestamp, -1.
	timeExtension = 0xff
	// internedExtension is the extension type of a reference to an earlier string, -128.
	internedExtension = 0x80
)

var errMisread = errors.New("msgpack: the value was written with another type")

// unmarshal validates b and then decodes it with the msgpack package into v, which points to a
// value of shape dst. The result hasTimes reports whether b contains a timestamp.
//
// The msgpack package allocates whatever size a header claims and recurses without limit, so five
// bytes from the network could otherwise exhaust memory. If the package would misread a part of b,
// unmarshal returns errMisread and leaves v unchanged.
func unmarshal(b []byte, v any, dst *shape) (hasTimes bool, err error) {
	s := scanner{b: b}
	values, err := s.all(dst)
	if err != nil {
		return false, err
	}
	if s.misread {
		return false, errMisread
	}
	if values == 1 && len(s.opaque) == 0 {
		return s.hasTimes, msgpack.Unmarshal(b, v)
	}
	r := &guardedReader{Reader: bytes.NewReader(b), opaque: s.opaque}
	d := msgpack.GetDecoder()
	defer msgpack.PutDecoder(d)
	d.Reset(r)
	err = d.Decode(v)
	if err == nil && r.Len() > 0 { // a type that decodes itself may read several values
		return false, ErrMalformed
	}
	return s.hasTimes, err
}

// guardedReader refuses to read a type code at the start of an opaque extension payload. Where the
// msgpack package expects a map and finds an extension, it parses the payload as a map, which would
// bypass validation.
type guardedReader struct {
	*bytes.Reader
	opaque []int
}

func (g *guardedReader) ReadByte() (byte, error) {
	if len(g.opaque) == 0 {
		return g.Reader.ReadByte()
	}
	if _, isOpaque := slices.BinarySearch(g.opaque, int(g.Size())-g.Len()); isOpaque {
		return 0, ErrMalformed
	}
	return g.Reader.ReadByte()
}

// scanner validates msgpack: values must not nest too deeply, and must contain all the elements
// that their headers claim.
type scanner struct {
	b        []byte
	opaque   []int // ascending offsets of extension payloads that are not valid msgpack
	misread  bool  // a value was found that its destination misreads
	hasTimes bool  // a timestamp extension was found

	hasInterned bool // a reference to an interned string was found
}

// all checks that s.b consists of one or more complete values, and returns their number.
func (s *scanner) all(to *shape) (values int, err error) {
	for pos := 0; pos < len(s.b) || values == 0; values++ {
		end, ok := s.value(pos, len(s.b), 0, to)
		if !ok {
			return 0, ErrMalformed
		}
		pos = end
	}
	return values, nil
}

// value returns the end offset of the value at pos, and reports whether the value is valid and ends
// by end. If to is not nil, it is the shape that the value will be decoded into.
func (s *scanner) value(pos, end, depth int, to *shape) (int, bool) {
	if pos >= end || depth > maxDepth {
		return 0, false
	}
	switch c := s.b[pos]; { // fast path: these are common, and most shapes read or reject them
	case to != nil && (to.kind == reflect.Invalid || to.kind == reflect.Array):
	case c <= msgpcode.PosFixedNumHigh:
		return pos + 1, true
	case msgpcode.IsFixedString(c):
		return skip(pos+1, end, int(c&msgpcode.FixedStrMask))
	}
	h, ok := parseHeader(s.b[pos:end])
	if !ok {
		return 0, false
	}
	if to != nil && to.misreads(s.b[pos:end], h) {
		s.misread, to = true, nil
	}
	pos += h.size
	switch {
	case h.isExtension:
		return s.extension(pos, end, h.data, depth)
	case h.values > 0:
		return s.values(pos, end, h, depth, to)
	}
	return skip(pos, end, h.data)
}

// values is like value for the elements of the array or map with header h, which start at pos.
func (s *scanner) values(pos, end int, h header, depth int, to *shape) (int, bool) {
	if h.values > end-pos { // each value takes at least one byte
		return 0, false
	}
	if to != nil && to.kind == reflect.Interface {
		to = nil
	}

	// Fast path: skip the numbers at the start of an array for as long as they are certain to fit.
	if to != nil && !h.isMap && to.elem != nil && to.elem.isNumber() && depth < maxDepth {
		for ; h.values > 0 && pos < end; h.values-- {
			size := to.elem.scalarSize(s.b[pos:])
			if size == 0 || size > end-pos {
				break
			}
			pos += size
		}
	}

	var next *shape // shape of the value at pos
	for i := range h.values {
		if to != nil {
			next = to.childShape(h, i, next)
		}
		begin := pos
		var ok bool
		if pos, ok = s.value(pos, end, depth+1, next); !ok {
			return 0, false
		}
		if to != nil && h.isMap && i%2 == 0 && to.kind == reflect.Struct {
			next = to.field(i/2, stringValue(s.b[begin:pos]))
		}
	}
	return pos, true
}

// extension is like value for the n bytes of an extension's type and payload. A payload that is
// valid msgpack is safe to parse as such. Any other is recorded in s.opaque.
func (s *scanner) extension(pos, end, n, depth int) (int, bool) {
	end, ok := skip(pos, end, n)
	if !ok {
		return 0, false
	}
	s.hasTimes = s.hasTimes || s.b[pos] == timeExtension
	s.hasInterned = s.hasInterned || s.b[pos] == internedExtension
	pos++
	known := len(s.opaque)
	for next := pos; ok && next < end; {
		next, ok = s.value(next, end, depth+extensionDepth, nil)
	}
	if !ok {
		s.opaque = append(s.opaque[:known], pos)
	}
	return end, true
}

// skip returns pos+n and reports whether that is within end.
func skip(pos, end, n int) (int, bool) { return pos + n, n <= end-pos }

// header describes the start of a msgpack value.
type header struct {
	size        int  // size in bytes of the type code and length
	data        int  // number of payload bytes that follow, including an extension's type
	values      int  // number of values that follow, for an array or map
	isMap       bool // the values alternate between keys and elements
	isExtension bool
}

// fixedSizes has the size of each value that has no elements, if its type code determines the size.
// It has 0 for the other codes, and is read-only.
var fixedSizes = func() (sizes [256]uint8) {
	for c := range sizes {
		if h, ok := parseHeader([]byte{byte(c)}); ok && h.values == 0 {
			sizes[c] = uint8(h.size + h.data)
		}
	}
	return sizes
}()

// parseHeader parses the header at the start of b. It returns false if the header is truncated or
// invalid.
func parseHeader(b []byte) (header, bool) {
	if len(b) == 0 {
		return header{}, false
	}
	c := b[0]
	switch {
	case msgpcode.IsFixedNum(c):
		return header{size: 1}, true
	case msgpcode.IsFixedString(c):
		return header{size: 1, data: int(c & msgpcode.FixedStrMask)}, true
	case msgpcode.IsFixedArray(c):
		return header{size: 1, values: int(c & msgpcode.FixedArrayMask)}, true
	case msgpcode.IsFixedMap(c):
		return header{size: 1, values: 2 * int(c&msgpcode.FixedMapMask), isMap: true}, true
	}
	switch c {
	case msgpcode.Nil, msgpcode.False, msgpcode.True:
		return header{size: 1}, true
	case msgpcode.Uint8, msgpcode.Int8:
		return header{size: 1, data: 1}, true
	case msgpcode.Uint16, msgpcode.Int16:
		return header{size: 1, data: 2}, true
	case msgpcode.Uint32, msgpcode.Int32, msgpcode.Float:
		return header{size: 1, data: 4}, true
	case msgpcode.Uint64, msgpcode.Int64, msgpcode.Double:
		return header{size: 1, data: 8}, true
	case msgpcode.FixExt1, msgpcode.FixExt2, msgpcode.FixExt4, msgpcode.FixExt8, msgpcode.FixExt16:
		return header{size: 1, data: 1 + 1<<(c-msgpcode.FixExt1), isExtension: true}, true
	}
	return parseLongHeader(b)
}

// parseLongHeader parses a header in which a length follows the type code.
func parseLongHeader(b []byte) (header, bool) {
	size := 0
	switch b[0] {
	case msgpcode.Str8, msgpcode.Bin8, msgpcode.Ext8:
		size = 1
	case msgpcode.Str16, msgpcode.Bin16, msgpcode.Ext16, msgpcode.Array16, msgpcode.Map16:
		size = 2
	case msgpcode.Str32, msgpcode.Bin32, msgpcode.Ext32, msgpcode.Array32, msgpcode.Map32:
		size = 4
	}
	if size == 0 || len(b) <= size {
		return header{}, false
	}
	var be [4]byte
	copy(be[4-size:], b[1:1+size])
	n := int(min(binary.BigEndian.Uint32(be[:]), 1<<30))
	h := header{size: 1 + size}
	switch b[0] {
	case msgpcode.Array16, msgpcode.Array32:
		h.values = n
	case msgpcode.Map16, msgpcode.Map32:
		h.values, h.isMap = 2*n, true
	case msgpcode.Ext8, msgpcode.Ext16, msgpcode.Ext32:
		h.data, h.isExtension = 1+n, true
	default:
		h.data = n
	}
	return h, true
}

// stringValue returns the contents of an encoded string without copying them, or "" if value is not
// a string.
func stringValue(value []byte) string {
	if msgpcode.IsFixedString(value[0]) {
		return unsafeString(value[1:])
	}
	h, ok := parseHeader(value)
	if !ok || !isStringOrBinary(value[0]) {
		return ""
	}
	return unsafeString(value[h.size:])
}

func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func isStringOrBinary(code byte) bool {
	return msgpcode.IsString(code) || msgpcode.IsBin(code)
}
