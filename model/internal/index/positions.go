package index

import (
	"math/bits"
	"slices"
)

// positionSet is a set of positions that takes one bit for each, up to the largest. A nil pointer is an
// empty set, to which nothing can be added.
type positionSet struct {
	words []uint64
	count int
}

func (s *positionSet) len() int {
	if s == nil {
		return 0
	}
	return s.count
}

// word returns the bits of the 64 positions around pos.
func (s *positionSet) word(pos uint32) uint64 {
	if s == nil || int(pos/64) >= len(s.words) {
		return 0
	}
	return s.words[pos/64]
}

func (s *positionSet) has(pos uint32) bool { return s.word(pos)&(1<<(pos%64)) != 0 }

// set adds or removes pos.
func (s *positionSet) set(pos uint32, member bool) {
	if s.has(pos) == member {
		return
	}
	if short := int(pos/64) + 1 - len(s.words); short > 0 {
		s.words = append(s.words, make([]uint64, short)...)
	}
	s.words[pos/64] ^= 1 << (pos % 64)
	if member {
		s.count++
	} else {
		s.count--
	}
}

// skip returns the first position at or after pos that is not in s.
func (s *positionSet) skip(pos uint32) uint32 {
	for s.has(pos) {
		pos += uint32(bits.TrailingZeros64(^(s.word(pos) >> (pos % 64))))
	}
	return pos
}

// all iterates over the positions in order.
func (s *positionSet) all(yield func(pos uint32) bool) {
	for i, word := range s.words {
		for ; word != 0; word &= word - 1 {
			if !yield(uint32(64*i + bits.TrailingZeros64(word))) {
				return
			}
		}
	}
}

// pop removes and returns the largest position. The set must not be empty.
func (s *positionSet) pop() uint32 {
	i := len(s.words) - 1
	for s.words[i] == 0 {
		i--
	}
	s.words = s.words[:i+1]
	pos := uint32(64*i + bits.Len64(s.words[i]) - 1)
	s.set(pos, false)
	return pos
}

// truncate removes last, above which s must have no positions, and releases unused memory.
func (s *positionSet) truncate(last uint32) {
	if s == nil {
		return
	}
	s.set(last, false)
	if needed := int(last/64) + 1; needed < cap(s.words)/4 {
		s.words = slices.Clone(s.words[:min(needed, len(s.words))])
	}
}

func (s *positionSet) clone() *positionSet {
	if s.len() == 0 {
		return nil
	}
	return &positionSet{slices.Clone(s.words), s.count}
}
