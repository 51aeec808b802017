package message

import (
	"encoding/binary"
	"math/bits"
)

// Hash is a 128-bit homomorphic hash of a set: the sum of the hashes of its members, modulo 2^128.
// Hi and Lo are its upper and lower halves. Adding or removing a member takes constant time, and
// order does not matter. The zero value is the hash of the empty set.
type Hash struct{ Hi, Lo uint64 }

// Plus returns the hash of the union of two disjoint sets.
func (h Hash) Plus(o Hash) Hash {
	lo, carry := bits.Add64(h.Lo, o.Lo, 0)
	hi, _ := bits.Add64(h.Hi, o.Hi, carry)
	return Hash{hi, lo}
}

// Minus returns the hash of the set h without its subset o.
func (h Hash) Minus(o Hash) Hash {
	lo, borrow := bits.Sub64(h.Lo, o.Lo, 0)
	hi, _ := bits.Sub64(h.Hi, o.Hi, borrow)
	return Hash{hi, lo}
}

// Bytes returns the hash as 16 bytes, big-endian.
func (h Hash) Bytes() [16]byte {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], h.Hi)
	binary.BigEndian.PutUint64(b[8:], h.Lo)
	return b
}
