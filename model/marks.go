package model

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math/bits"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// bitset is a set of element offsets within a run.
type marks [sequence.MaxCount / 64]uint64

// bitsetUpTo returns the set [0, n).
func marksTo(n int) (m marks) {
	m.set(0, n)
	return m
}

// addRange adds the offsets [from, to).
func (m *marks) set(from, to int) {
	for begin := from / 64 * 64; begin < to; begin += 64 {
		first, last := max(from-begin, 0), min(to-begin, 64)
		m[begin/64] |= ^uint64(0) >> (64 - (last - first)) << first
	}
}

func (m marks) or(o marks) marks {
	for i := range m {
		m[i] |= o[i]
	}
	return m
}

func (m marks) without(o marks) marks {
	for i := range m {
		m[i] &^= o[i]
	}
	return m
}

// ranges iterates over the maximal ranges [from, to) in the set.
func (m marks) spans() iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		for from := m.next(0, 0); from < sequence.MaxCount; {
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
func (m marks) next(i int, flip uint64) int {
	for ; i < sequence.MaxCount; i = (i/64 + 1) * 64 {
		if word := (m[i/64] ^ flip) >> (i % 64); word != 0 {
			return i + bits.TrailingZeros64(word)
		}
	}
	return sequence.MaxCount
}

// bytes returns the little-endian encoding of the set, without trailing zero bytes.
func (m marks) bytes() []byte {
	b := make([]byte, 0, sequence.MaxCount/8)
	for _, word := range m {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	return bytes.TrimRight(b, "\x00")
}

func marksOf(b []byte) (m marks) {
	var all [sequence.MaxCount / 8]byte
	copy(all[:], b)
	for i := range m {
		m[i] = binary.LittleEndian.Uint64(all[8*i:])
	}
	return m
}
