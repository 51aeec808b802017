// Package packed defines the compact form in which a node retains the updates of a map.
//
// A [Record] is one allocation without pointers, so the garbage collector does not scan it. It consists
// of a header, the key, the value, and an optional expiry time. Records are immutable and share no memory.
// A value that a program keeps therefore holds only its own record, and nothing is ever compacted.
package packed

import (
	"encoding/binary"
	"math"
	"unsafe"
)

// Record is the header of a record. It must not be copied, because the other parts follow it in memory.
type Record struct {
	Version  uint64
	Time     uint64
	Origin   uint32 // identifies the replica and the space
	Kind     uint8
	keyLen   uint8
	valueLen uint16 // may include the bit hasExpiry
}

const (
	headerSize = int(unsafe.Sizeof(Record{}))
	expirySize = 8
	hasExpiry  = 1 << 15

	// maxValue is the size of the largest value. Packing a larger one would save little, and cost a copy.
	maxValue = 1 << 10
)

// Fits reports whether a record can hold a key and a value.
func Fits(key, value []byte) bool {
	return len(key) > 0 && len(key) <= math.MaxUint8 && len(value) <= maxValue
}

// New returns a record with copies of a key and a value, which must fit. The caller sets the exported fields.
func New(key, value []byte, expires uint64) *Record {
	end := headerSize + len(key) + len(value)
	size := end
	if expires != 0 {
		size += expirySize
	}
	memory := unsafe.Pointer(unsafe.SliceData(make([]uint64, (size+7)/8))) // words, to align the header
	b := unsafe.Slice((*byte)(memory), size)
	copy(b[headerSize:], key)
	copy(b[headerSize+len(key):], value)
	r := (*Record)(memory)
	r.keyLen = uint8(len(key))
	r.valueLen = uint16(len(value))
	if expires != 0 {
		r.valueLen |= hasExpiry
		binary.LittleEndian.PutUint64(b[end:], expires)
	}
	return r
}

// body returns the address after the header. It lies within the record, because the key is not empty.
func (r *Record) body() *byte { return (*byte)(unsafe.Add(unsafe.Pointer(r), headerSize)) }

func (r *Record) valueEnd() int { return int(r.keyLen) + int(r.valueLen&^hasExpiry) }

// Key returns the key, without copying it.
func (r *Record) Key() []byte { return unsafe.Slice(r.body(), r.keyLen) }

// Value returns the value, without copying it.
func (r *Record) Value() []byte { return unsafe.Slice(r.body(), r.valueEnd())[r.keyLen:] }

// Expires returns the expiry time, or 0.
func (r *Record) Expires() uint64 {
	if r.valueLen&hasExpiry == 0 {
		return 0
	}
	end := r.valueEnd()
	return binary.LittleEndian.Uint64(unsafe.Slice(r.body(), end+expirySize)[end:])
}

// OwnsKey reports whether key is a result of r.Key. It does not read r, and so causes no cache miss.
func (r *Record) OwnsKey(key []byte) bool { return unsafe.SliceData(key) == r.body() }

// FromKey is the inverse of [Record.Key].
func FromKey(key []byte) *Record { return (*Record)(unsafe.Add(unsafe.Pointer(&key[0]), -headerSize)) }

// Tag returns the address of the second byte of r. It is odd, unlike the address of any struct with a
// pointer, so one word can refer to either.
func (r *Record) Tag() unsafe.Pointer { return unsafe.Add(unsafe.Pointer(r), 1) }

// IsTag reports whether p is a result of [Record.Tag].
func IsTag(p unsafe.Pointer) bool { return uintptr(p)&1 != 0 }

// FromTag is the inverse of [Record.Tag].
func FromTag(p unsafe.Pointer) *Record { return (*Record)(unsafe.Add(p, -1)) }

// Origin returns the value of Record.Origin for a replica and a space. It is a variant of the FNV-1a hash.
func Origin(node string, epoch uint64, space string) uint32 {
	const basis, prime = 14695981039346656037, 1099511628211
	h := uint64(basis)
	for _, name := range [...]string{node, space} {
		for i := range len(name) {
			h = (h ^ uint64(name[i])) * prime
		}
		h = (h ^ epoch) * prime
	}
	return uint32(h ^ h>>32)
}
