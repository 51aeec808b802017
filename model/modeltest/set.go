package modeltest

import (
	"iter"
	"math/bits"
)

// idSet is a set of updates. An update's ID is its index in sim.issued.
type idSet uint64

func singleton(id int) idSet { return 1 << id }

func (s idSet) has(id int) bool { return s&singleton(id) != 0 }

func (s idSet) len() int { return bits.OnesCount64(uint64(s)) }

// all iterates in ascending order.
func (s idSet) all() iter.Seq[int] {
	return func(yield func(int) bool) {
		for ; s != 0; s &= s - 1 {
			if !yield(bits.TrailingZeros64(uint64(s))) {
				return
			}
		}
	}
}
