package model

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math/bits"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// bitset is a set of element offsets within a run.
type bitset [sequence.MaxRunLen / 64]uint64

// bitsetUpTo returns the set [0, n).
func bitsetUpTo(n int) (m bitset) {
	m.addRange(0, n)
	return m
}

// addRange adds the offsets [from, to).
func (m *bitset) addRange(from, to int) {
	for begin := from / 64 * 64; begin < to; begin += 64 {
		first, last := max(from-begin, 0), min(to-begin, 64)
		m[begin/64] |= ^uint64(0) >> (64 - (last - first)) << first
	}
}

func (m bitset) union(o bitset) bitset {
	for i := range m {
		m[i] |= o[i]
	}
	return m
}

func (m bitset) without(o bitset) bitset {
	for i := range m {
		m[i] &^= o[i]
	}
	return m
}

// ranges iterates over the maximal ranges [from, to) in the set.
func (m bitset) ranges() iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		for from := m.next(0, 0); from < sequence.MaxRunLen; {
			to := m.next(from, ^uint64(0))
			if !yield(from, to) {
				return
			}
			from = m.next(to, 0)
		}
	}
}

// next returns the first offset at or after i that is in the set. If flip is all ones, it returns
// the first one that is not.
func (m bitset) next(i int, flip uint64) int {
	for ; i < sequence.MaxRunLen; i = (i/64 + 1) * 64 {
		if word := (m[i/64] ^ flip) >> (i % 64); word != 0 {
			return i + bits.TrailingZeros64(word)
		}
	}
	return sequence.MaxRunLen
}

// bytes returns the little-endian encoding of the set, without trailing zero bytes.
func (m bitset) bytes() []byte {
	b := make([]byte, 0, sequence.MaxRunLen/8)
	for _, word := range m {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	return bytes.TrimRight(b, "\x00")
}

func parseBitset(b []byte) (m bitset) {
	var all [sequence.MaxRunLen / 8]byte
	copy(all[:], b)
	for i := range m {
		m[i] = binary.LittleEndian.Uint64(all[8*i:])
	}
	return m
}
