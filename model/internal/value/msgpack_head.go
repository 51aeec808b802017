package value

import (
	"encoding/binary"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// header describes the start of a msgpack value.
type header struct {
	size        int  // size in bytes of the type code and length
	data        int  // number of payload bytes that follow, including an extension's type
	values      int  // number of values that follow, for an array or map
	isMap       bool // the values alternate between keys and elements
	isExtension bool
}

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
