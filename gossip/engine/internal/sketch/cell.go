package sketch

import (
	"encoding/binary"
	"math"
	"math/bits"
)

const (
	// CellSize is the encoded size of a cell in bytes.
	CellSize = 16
	// MaxCells is the largest number of cells in a sketch.
	MaxCells = 2048
	// prime is the modulus for IDs, 2^61 − 1. A prime allows division by versions.
	prime = 1<<61 - 1
)

// A cell holds sums over the replicas that map to it.
type cell struct {
	ids      uint64 // of version · id, modulo prime
	versions uint32 // of versions, modulo 2^32
	checks   uint32 // of version · mix(id), modulo 2^32
}

// cellOf returns the value that a replica adds to each of its cells.
func cellOf(id, version uint64) cell {
	return cell{mulMod(id, version%prime), uint32(version), uint32(version) * uint32(mix(id))}
}

func (c *cell) add(o cell) {
	c.ids = reduce(c.ids + o.ids)
	c.versions += o.versions
	c.checks += o.checks
}

func (c *cell) subtract(o cell) { c.add(cell{reduce(prime - o.ids), -o.versions, -o.checks}) }

// single returns the ID and the version difference of the replica in a cell, if exactly one
// remains.
func (c cell) single() (id uint64, delta int64, ok bool) {
	delta = int64(int32(c.versions))
	if delta == 0 {
		return 0, 0, false
	}
	residue := uint64(delta)
	if delta < 0 {
		residue += prime
	}
	id = mulMod(c.ids, inverse(residue))
	return id, delta, uint32(delta)*uint32(mix(id)) == c.checks
}

func (c cell) encode(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, c.ids)
	b = binary.BigEndian.AppendUint32(b, c.versions)
	return binary.BigEndian.AppendUint32(b, c.checks)
}

func decodeCell(b []byte) cell {
	return cell{binary.BigEndian.Uint64(b) % prime, binary.BigEndian.Uint32(b[8:]), binary.BigEndian.Uint32(b[12:])}
}

// forEachIndex calls yield with each index below n to which a replica maps. All processors must
// compute the same indexes. So no floating-point product is added to anything here, because some
// would use a fused multiply-add and round differently.
func forEachIndex(id uint64, n int, yield func(i int)) {
	r := mix(id) | 1
	for at := 0.0; at < float64(n); {
		yield(int(at))
		r *= 0xda942042e4dd58b5
		skip := math.Ceil((at + 1.5) * (float64(1<<32)/math.Sqrt(float64(r)+1) - 1))
		at += max(skip, 1)
	}
}

// mix returns a hash of an id.
func mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}

// reduce returns a modulo prime, for a below 2·prime.
func reduce(a uint64) uint64 {
	if a >= prime {
		a -= prime
	}
	return a
}

// mulMod multiplies modulo prime.
func mulMod(a, b uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	return reduce(lo&prime + (hi<<3 | lo>>61))
}

// inverse returns 1/a modulo prime, which is a^(prime−2).
func inverse(a uint64) uint64 {
	r := uint64(1)
	for e := uint64(prime - 2); e > 0; e >>= 1 {
		if e&1 == 1 {
			r = mulMod(r, a)
		}
		a = mulMod(a, a)
	}
	return r
}

// Cells returns a number of cells that is usually enough for the given average number of
// differences.
func Cells(differences float64) int {
	return min(max(2, int(1.5*differences+3*math.Sqrt(differences))), MaxCells)
}
