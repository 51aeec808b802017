package wire

import (
	"encoding/binary"
	"math"
)

// The MessagePack type codes that the format uses. This package has its own primitives because a
// library that decodes from an io.Reader must copy every key and value. They are tested against
// vmihailenco/msgpack.
const (
	codeFixArray = 0x90
	codeFixStr   = 0xa0
	codeNil      = 0xc0
	codeFalse    = 0xc2
	codeTrue     = 0xc3
	codeBin8     = 0xc4
	codeBin16    = 0xc5
	codeBin32    = 0xc6
	codeFloat64  = 0xcb
	codeUint8    = 0xcc
	codeUint16   = 0xcd
	codeUint32   = 0xce
	codeUint64   = 0xcf
	codeInt8     = 0xd0
	codeInt16    = 0xd1
	codeInt32    = 0xd2
	codeInt64    = 0xd3
	codeStr8     = 0xd9
	codeStr16    = 0xda
	codeStr32    = 0xdb
	codeArray16  = 0xdc
	codeArray32  = 0xdd
	codeNegative = 0xe0 // this code and those above it encode -32 to -1
)

const (
	maxFixInt   = math.MaxInt8
	maxFixStr   = 31
	maxFixArray = 15
	maxUint     = 9 // size in bytes of the longest integer
)

// uintSize returns the number of bytes that appendUint writes for v.
func uintSize(v uint64) int {
	switch {
	case v <= maxFixInt:
		return 1
	case v <= math.MaxUint8:
		return 2
	case v <= math.MaxUint16:
		return 3
	case v <= math.MaxUint32:
		return 5
	default:
		return maxUint
	}
}

func appendUint(b []byte, v uint64) []byte {
	switch {
	case v <= maxFixInt:
		return append(b, byte(v))
	case v <= math.MaxUint8:
		return append(b, codeUint8, byte(v))
	case v <= math.MaxUint16:
		return append(b, codeUint16, byte(v>>8), byte(v))
	case v <= math.MaxUint32:
		return appendUint32(b, uint32(v))
	default:
		return binary.BigEndian.AppendUint64(append(b, codeUint64), v)
	}
}

// appendUint32 always writes 5 bytes.
func appendUint32(b []byte, v uint32) []byte {
	return append(b, codeUint32, byte(v>>24), byte(v>>16), byte(v>>8), byte(v))
}

// intSize returns the number of bytes that appendInt writes for v.
func intSize(v int64) int {
	switch {
	case v >= 0:
		return uintSize(uint64(v))
	case v >= -32:
		return 1
	case v >= math.MinInt8:
		return 2
	case v >= math.MinInt16:
		return 3
	case v >= math.MinInt32:
		return 5
	default:
		return maxUint
	}
}

func appendInt(b []byte, v int64) []byte {
	switch {
	case v >= 0:
		return appendUint(b, uint64(v))
	case v >= -32:
		return append(b, byte(v))
	case v >= math.MinInt8:
		return append(b, codeInt8, byte(v))
	case v >= math.MinInt16:
		return append(b, codeInt16, byte(v>>8), byte(v))
	case v >= math.MinInt32:
		return binary.BigEndian.AppendUint32(append(b, codeInt32), uint32(v))
	default:
		return binary.BigEndian.AppendUint64(append(b, codeInt64), uint64(v))
	}
}

// strSize returns the encoded size of a string of n bytes.
func strSize(n int) int {
	if n <= maxFixStr {
		return 1 + n
	}
	return binSize(n)
}

func appendStr(b []byte, s string) []byte {
	switch n := len(s); {
	case n <= maxFixStr:
		b = append(b, codeFixStr|byte(n))
	default:
		b = appendLen(b, codeStr8, n)
	}
	return append(b, s...)
}

// binSize returns the encoded size of a byte slice of length n.
func binSize(n int) int {
	switch {
	case n <= math.MaxUint8:
		return 2 + n
	case n <= math.MaxUint16:
		return 3 + n
	default:
		return 5 + n
	}
}

func appendBin(b, v []byte) []byte { return append(appendLen(b, codeBin8, len(v)), v...) }

// appendLen writes the header of a string or byte slice. code is the type code for an 8-bit length.
// The codes for 16-bit and 32-bit lengths follow it.
func appendLen(b []byte, code byte, n int) []byte {
	switch {
	case n <= math.MaxUint8:
		return append(b, code, byte(n))
	case n <= math.MaxUint16:
		return append(b, code+1, byte(n>>8), byte(n))
	default:
		return append(b, code+2, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
	}
}

// arraySize returns the size of the header of an array with up to n elements.
func arraySize(n int) int {
	switch {
	case n <= maxFixArray:
		return 1
	case n <= math.MaxUint16:
		return 3
	default:
		return 5
	}
}

// putArray fills b with the header of an array of n elements. MessagePack allows a header to be
// wider than necessary.
func putArray(b []byte, n int) {
	switch len(b) {
	case 1:
		b[0] = codeFixArray | byte(n)
	case 3:
		b[0] = codeArray16
		binary.BigEndian.PutUint16(b[1:], uint16(n))
	default:
		b[0] = codeArray32
		binary.BigEndian.PutUint32(b[1:], uint32(n))
	}
}
