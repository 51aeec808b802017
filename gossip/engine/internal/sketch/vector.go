package sketch

import (
	"maps"
	"math"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Vector is a version vector that maintains its own sketch. It is not safe for concurrent use.
type Vector struct {
	hasher    *updates.Hasher
	bits      Bits
	cells     []cell
	sum       message.Hash
	known     map[uint64]clock.Entry // by id
	ambiguous bool
}

// Bits truncates hashes, so that tests can force collisions. Zero means no truncation.
type Bits struct{ ID, Sum int }

// New returns an empty vector.
func New(h *updates.Hasher, bits Bits) *Vector {
	return &Vector{hasher: h, bits: bits, cells: make([]cell, MaxCells), known: map[uint64]clock.Entry{}}
}

// id returns the ID of a replica, which is never 0.
func (v *Vector) id(r clock.Replica) uint64 {
	id := v.hasher.Member(clock.Dot{Replica: r}, math.MaxUint64).Lo % prime
	if v.bits.ID > 0 {
		id %= 1 << v.bits.ID
	}
	return max(id, 1)
}

// Hash returns the value that an entry adds to [Vector.Sum].
func (v *Vector) Hash(e clock.Entry) message.Hash {
	if e.Version == 0 {
		return message.Hash{}
	}
	h := v.hasher.Member(clock.Dot(e), 0)
	if v.bits.Sum > 0 {
		return message.Hash{Lo: h.Lo % (1 << v.bits.Sum)}
	}
	return h
}

// Set sets the version of a replica. Version 0 removes it.
func (v *Vector) Set(e clock.Entry) {
	id := v.id(e.Replica)
	old, ok := v.known[id]
	if ok && old.Replica != e.Replica {
		v.ambiguous = true
		return
	}
	if e.Version > 0 {
		v.known[id] = e
	} else {
		delete(v.known, id)
	}
	old.Replica = e.Replica
	v.sum = v.sum.Minus(v.Hash(old)).Plus(v.Hash(e))
	change := cellOf(id, uint64(e.Version))
	change.subtract(cellOf(id, uint64(old.Version)))
	forEachIndex(id, len(v.cells), func(i int) { v.cells[i].add(change) })
}

// Lookup returns the replica with an ID.
func (v *Vector) Lookup(id uint64) (clock.Replica, bool) {
	e, ok := v.known[id]
	return e.Replica, ok
}

// IsAmbiguous reports whether two replicas have had the same ID. The vector then cannot encode or
// decode sketches. In practice, this happens only with truncated hashes.
func (v *Vector) IsAmbiguous() bool { return v.ambiguous }

// Sum returns the hash of the vector.
func (v *Vector) Sum() message.Hash { return v.sum }

// Sketch returns the first n cells, encoded. n must not exceed MaxCells.
func (v *Vector) Sketch(n int) []byte {
	b := make([]byte, 0, n*CellSize)
	for _, c := range v.cells[:n] {
		b = c.encode(b)
	}
	return b
}

// Difference describes how a peer's vector differs from this one.
type Difference struct {
	Entries  []clock.Entry // the peer's differing versions, sorted by replica; 0 if it lacks the replica
	Unknown  []uint64      // the sorted IDs of replicas that only the peer knows
	Versions uint64        // the total of their versions
	Sum      message.Hash  // the hash of the peer's vector without them
}

// Len returns how many replicas differ.
func (d *Difference) Len() int { return len(d.Entries) + len(d.Unknown) }

// Decode compares this vector with a peer's, given the peer's sketch and sum. listed has entries
// that the peer sent as well, which identify replicas that may be unknown here.
//
// ok is false if the sketch is invalid or too short for the differences. The sum verifies the
// result, unless there are unknown replicas. In that case, only the peer can verify it.
func (v *Vector) Decode(sketch []byte, sum message.Hash, listed []clock.Entry) (d Difference, ok bool) {
	n := len(sketch) / CellSize
	if v.ambiguous || n == 0 || n > len(v.cells) || len(sketch)%CellSize != 0 {
		return d, false
	}
	row := make([]cell, n)
	for i := range row {
		row[i] = decodeCell(sketch[i*CellSize:])
		row[i].subtract(v.cells[i])
	}
	found, ok := peel(row)
	if !ok {
		return d, false
	}
	names := make(map[uint64]clock.Entry, len(listed))
	for _, e := range listed {
		names[v.id(e.Replica)] = clock.Entry{Replica: e.Replica}
	}
	d.Sum = v.sum
	for _, id := range slices.Sorted(maps.Keys(found)) {
		delta := found[id]
		own, ok := v.known[id]
		if !ok && delta < 0 {
			return Difference{}, false
		}
		if !ok {
			own, ok = names[id]
		}
		if !ok {
			d.Unknown = append(d.Unknown, id)
			d.Versions += uint64(delta)
			continue
		}
		theirs := clock.Entry{Replica: own.Replica, Version: own.Version + clock.Version(delta)}
		if (delta < 0) != (theirs.Version < own.Version) {
			return Difference{}, false
		}
		d.Sum = d.Sum.Minus(v.Hash(own)).Plus(v.Hash(theirs))
		d.Entries = append(d.Entries, theirs)
	}
	slices.SortFunc(d.Entries, func(a, b clock.Entry) int { return a.Replica.Compare(b.Replica) })
	return d, len(d.Unknown) > 0 || d.Sum == sum
}

// peel returns the version difference of each replica in a row of subtracted cells, by ID.
func peel(row []cell) (found map[uint64]int64, ok bool) {
	todo := make([]int, len(row))
	for i := range todo {
		todo[i] = len(row) - 1 - i
	}
	found = map[uint64]int64{}
	for n := 0; len(todo) > 0; {
		i := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		id, delta, ok := row[i].single()
		if !ok {
			continue
		}
		n++
		if n > len(row) {
			return nil, false
		}
		found[id] += delta
		if found[id] == 0 {
			delete(found, id)
		}
		change := row[i]
		forEachIndex(id, len(row), func(j int) {
			row[j].subtract(change)
			todo = append(todo, j)
		})
	}
	for _, c := range row {
		if c != (cell{}) {
			return nil, false
		}
	}
	return found, true
}
