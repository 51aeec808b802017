package schedule

import (
	"math/bits"
	"strconv"
)

// Hash hashes two names. All nodes of a cluster must use the same function.
type Hash func(a, b string) uint64

// Partner returns the node that self contacts in a round, or ahead rounds later in the same cycle.
// Nodes are numbered from 0 to n-1 in order of name, and n must be at least 2. Partner does not
// scan the nodes.
func Partner(round, ahead uint64, self, n int, hash Hash) int {
	rounds, stride := uint64(1), 1
	for reach := 3; reach < n; reach *= 3 {
		rounds, stride = rounds+1, reach
	}
	for range (round + ahead) % rounds {
		stride /= 3
	}
	ring := newShuffle(n, hash("", strconv.FormatUint(round/rounds, 36)))
	return ring.at((ring.find(self) + stride) % n)
}

// A shuffle is a keyed permutation of the numbers below n. It is a small Feistel network, applied
// repeatedly until the result is below n (cycle walking).
type shuffle struct {
	n    int
	half int // the number of bits in each half
	key  uint64
}

const shuffleRounds = 4

func newShuffle(n int, key uint64) shuffle {
	return shuffle{n, max(2, (bits.Len(uint(n-1))+1)/2), key}
}

// at returns the number at a position.
func (s shuffle) at(position int) int { return s.walk(position, 0, 1) }

// find returns the position of a number.
func (s shuffle) find(number int) int { return s.walk(number, shuffleRounds-1, -1) }

// walk runs the network from the round first, forward if step is 1 and backward if it is -1.
func (s shuffle) walk(x, first, step int) int {
	mask := uint64(1)<<s.half - 1
	for {
		left, right := uint64(x)>>s.half, uint64(x)&mask
		for i := range shuffleRounds {
			if round := uint64(first + i*step); step > 0 {
				left, right = right, left^s.mix(right, round)&mask
			} else {
				left, right = right^s.mix(left, round)&mask, left
			}
		}
		x = int(left<<s.half | right)
		if x < s.n {
			return x
		}
	}
}

// mix is the round function.
func (s shuffle) mix(x, round uint64) uint64 {
	x += s.key + (round+1)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
