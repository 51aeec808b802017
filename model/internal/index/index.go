// Package index provides the containers in which the data types look up their state by key. All
// grow and shrink incrementally, so that no single change takes long.
//
// [Index] is compact, allows lock-free reads, and can iterate in key order. [Table] is a plain map
// that releases memory when it shrinks.
package index

import (
	"encoding/binary"
	"iter"
	"math/bits"
	"sync/atomic"
	"unsafe"
)

// Keyer extracts the key of an item. It is called on its zero value.
type Keyer[T any] interface {
	Key(item *T) string
}

// Index is an extendible hash table with at most one item per key. An item's key must not change. The
// index stores no keys of its own, so an entry takes about 20 bytes. The zero value is empty.
//
// Get, Find, At, and Prefetch may run concurrently with one writer. Get returns a result, either an item or
// nil, that was correct at some point during the call.
//
// The hash table holds positions in an array instead of pointers. The garbage collector scans that
// array sequentially, and finds items that were allocated together next to each other. Pointers in
// hash order would make it jump all over the heap.
type Index[T any, K Keyer[T]] struct {
	hasher   hasher
	segments atomic.Pointer[directory] // nil until the first Add
	items    array[T]
	order    *order       // allocated on demand; see sorted
	hidden   *positionSet // allocated on demand; see SetHidden
	lead     Lead

	moves     atomic.Uint32 // counts the items that Delete has moved; see findHash
	isSorted  atomic.Bool   // see IsSorted
	isClaimed atomic.Bool   // one reader is using the order; see TryWithOrder
}

// directory maps the top bits of a hash to a segment. Its length is a power of two, and adjacent
// slots may share a segment. No slot is nil.
type directory []atomic.Pointer[segment]

// segment holds all entries whose hashes share their top depth bits. Readers use only groups.
type segment struct {
	groups []group // probed linearly, starting at an entry's home
	count  int
	depth  int
}

// group is a bucket that fills one cache line. Once readers can see it, its fields need atomic operations.
type group struct {
	_        [0]atomic.Uint64  // aligns entries on 32-bit platforms
	entries  [groupSize]uint64 // see entry; 0 is a free slot
	overflow uint32            // number of entries that probed past this group
	copied   uint32            // number of entries, valid only during copyTo
}

// entry packs an item's hash and its position in the array.
func entry(h, pos uint32) uint64 { return uint64(h)<<32 | uint64(pos) }

const (
	// groupSize is the number of entries in a group. The method matches is unrolled for this size.
	groupSize = 7
	// minGroups is the initial size of the first segment.
	minGroups = 3
	// maxGroups is the size, 24 KiB, at which a segment is split. That takes about 10 µs.
	maxGroups = 128 * minGroups
)

// capacity returns the maximum number of entries in a segment with the given number of groups.
func capacity(groups int) int { return (groups*groupSize*7 + 7) / 8 }

// Seed seeds the hash function, so that an attacker cannot choose keys that collide. The index must
// be empty.
func (x *Index[T, K]) Seed(seed uint64) { x.hasher = newHasher(seed) }

// Len returns the number of items.
func (x *Index[T, K]) Len() int { return x.items.count }

// Get returns the item with the given key, or nil if there is none.
func (x *Index[T, K]) Get(key string) *T {
	_, item := x.findHash(x.hasher.hash(key), key)
	return item
}

// Find is like Get, but also returns the item's position, which is valid until the next Delete.
func (x *Index[T, K]) Find(key string) (pos uint32, item *T) {
	return x.findHash(x.hasher.hash(key), key)
}

// At returns the item at pos, or nil if there is none.
func (x *Index[T, K]) At(pos uint32) *T { return x.items.at(pos) }

func (x *Index[T, K]) key(item *T) string {
	var k K
	return k.Key(item)
}

// findHash finds a key with hash h.
//
// A concurrent Delete can move an item after probe has read its position. That position then has another item, or
// none. Delete counts the move before it frees the position, so a miss is certain if the count has not changed.
func (x *Index[T, K]) findHash(h uint32, key string) (pos uint32, item *T) {
	pos, item, inDoubt := x.probe(h, key)
	for inDoubt {
		moves := x.moves.Load()
		pos, item, inDoubt = x.probe(h, key)
		inDoubt = inDoubt && x.moves.Load() != moves
	}
	return pos, item
}

// probe searches the table once. A miss is in doubt if an entry had the right hash, but not the right item.
func (x *Index[T, K]) probe(h uint32, key string) (pos uint32, item *T, inDoubt bool) {
	dir := x.segments.Load()
	if dir == nil {
		return 0, nil, false
	}
	s := dir.at(h)
	i := s.home(h)
	for range s.groups {
		g := &s.groups[i]
		for found := g.matches(h); found != 0; found &= found - 1 {
			e := atomic.LoadUint64(&g.entries[bits.TrailingZeros(found)])
			if item := x.items.at(uint32(e)); item != nil && x.key(item) == key {
				return uint32(e), item, false
			}
			inDoubt = true
		}
		if atomic.LoadUint32(&g.overflow) == 0 {
			break
		}
		i = s.next(i)
	}
	return 0, nil, inDoubt
}

// Prefetch starts loading the cache lines that a lookup of key reads first, so that the cache misses
// of several lookups overlap. It does nothing if the index is small enough to stay in the cache.
func (x *Index[T, K]) Prefetch(key string) {
	if dir := x.segments.Load(); dir != nil && len(*dir) > 1 {
		h := x.hasher.hash(key)
		s := dir.at(h)
		i := s.home(h)
		prefetch(&s.groups[i], &s.groups[s.next(i)])
	}
}

// Add adds an item, whose key must not be in the index, and returns its position.
func (x *Index[T, K]) Add(item *T) uint32 { return x.addHash(x.hasher.hash(x.key(item)), item) }

// FindOrAdd is like Find for the key of item, but adds item if that key is not in the index. It then
// returns the new position and nil.
func (x *Index[T, K]) FindOrAdd(item *T) (pos uint32, old *T) {
	key := x.key(item)
	h := x.hasher.hash(key)
	pos, old = x.findHash(h, key)
	if old == nil {
		pos = x.addHash(h, item)
	}
	return pos, old
}

func (x *Index[T, K]) addHash(h uint32, item *T) (pos uint32) {
	dir := x.segments.Load()
	if dir == nil {
		dir = newDirectory(&segment{groups: make([]group, minGroups)})
		x.segments.Store(dir)
	}
	for {
		s := dir.at(h)
		if s.count < capacity(len(s.groups)) {
			pos = x.items.push(item)
			s.add(entry(h, pos))
			x.enterOrder(pos)
			if x.order != nil && x.order.catchingUp {
				x.Sort(1)
			}
			return pos
		}
		dir = x.grow(s, h)
	}
}

// Replace replaces the item at pos with one that has the same key.
func (x *Index[T, K]) Replace(pos uint32, item *T) { x.items.set(pos, item) }

// Delete removes the item with the given key, if there is one.
func (x *Index[T, K]) Delete(key string) {
	h := x.hasher.hash(key)
	pos, item := x.findHash(h, key)
	if item == nil {
		return
	}
	x.leaveOrder(pos)
	dir := x.segments.Load()
	s := dir.at(h)
	s.remove(entry(h, pos))
	last, item := x.items.last()
	if last != pos { // fill the gap with the last item
		x.leaveOrder(last)
		x.items.set(pos, item)
		x.hidden.set(pos, x.hidden.has(last))
		x.enterOrder(pos)
		lastHash := x.hasher.hash(x.key(item))
		dir.at(lastHash).replace(entry(lastHash, last), entry(lastHash, pos))
		x.moves.Add(1)
	}
	x.items.pop()
	x.hidden.truncate(last)
	if x.order != nil {
		x.order.count = min(x.order.count, x.Len())
	}
	if s.count < len(s.groups)*groupSize/4 {
		x.shrink(s, h)
	}
}

// All iterates over the items in no particular order. The index must not change meanwhile.
func (x *Index[T, K]) All() iter.Seq[*T] { return x.items.all() }

// grow makes room in the full segment s, to which hash h belongs, and returns the current directory.
// It splits s if it has reached maxGroups, and otherwise doubles it. It also doubles s if a split
// would make the directory too large for the number of items, which takes nearly equal hashes.
func (x *Index[T, K]) grow(s *segment, h uint32) *directory {
	dir := x.segments.Load()
	n := len(s.groups)
	splitDoublesDir := 1<<s.depth == len(*dir)
	dirTooLarge := splitDoublesDir && len(*dir) > x.items.count/64
	if n < maxGroups || dirTooLarge {
		dir.put(s.resized(2*n), h)
		return dir
	}
	if splitDoublesDir {
		// s has only one slot, and its halves need one each. Readers take no lock, so the new directory
		// is filled before it is published.
		doubled := make(directory, 2*len(*dir))
		for i := range doubled {
			doubled[i].Store((*dir)[i/2].Load())
		}
		dir = &doubled
		x.segments.Store(dir)
	}
	// Both halves are complete before either is published, and s is left unchanged. A concurrent reader
	// therefore finds its key whether it reaches s or one of the halves.
	low := &segment{groups: make([]group, n), depth: s.depth + 1}
	high := &segment{groups: make([]group, n), depth: s.depth + 1}
	s.copyTo([2]*segment{low, high})
	bit := uint32(1) << (31 - s.depth)
	dir.put(low, h&^bit)
	dir.put(high, h|bit)
	return dir
}

// shrink releases memory from the sparse segment s, to which hash h belongs. It merges s with its
// buddy, or halves s if it is the only segment.
func (x *Index[T, K]) shrink(s *segment, h uint32) {
	dir := x.segments.Load()
	n := len(s.groups)
	if s.depth == 0 {
		if n > minGroups && s.count < n*groupSize/8 {
			dir.put(s.resized(n/2), h)
		}
		return
	}
	buddy := dir.at(h ^ 1<<(32-s.depth))
	if buddy.depth != s.depth || s.count+buddy.count > capacity(n)/2 {
		return
	}
	for e := range buddy.all() {
		s.add(e)
	}
	s.depth--
	if s.depth == 0 {
		x.segments.Store(newDirectory(s))
		return
	}
	dir.put(s, h)
}

func newDirectory(s *segment) *directory {
	dir := make(directory, 1)
	dir[0].Store(s)
	return &dir
}

// at returns the segment for hash h.
func (d *directory) at(h uint32) *segment { return (*d)[d.slot(h)].Load() }

func (d *directory) slot(h uint32) uint32 { return h >> (33 - bits.Len(uint(len(*d)))) }

// put stores s in all of its slots, which include the slot for hash h.
func (d *directory) put(s *segment, h uint32) {
	n := len(*d) >> s.depth
	first := int(d.slot(h)) &^ (n - 1)
	for i := range n {
		(*d)[first+i].Store(s)
	}
}

// home returns the first group to probe for hash h. It uses the low bits, because the top bits are
// the same throughout a segment.
func (s *segment) home(h uint32) int { return int(uint64(h&0xffff) * uint64(len(s.groups)) >> 16) }

// next returns the group to probe after group i.
func (s *segment) next(i int) int {
	i++
	if i < len(s.groups) {
		return i
	}
	return 0
}

// add adds an entry. The segment must not be full.
func (s *segment) add(e uint64) {
	for i := s.home(uint32(e >> 32)); ; i = s.next(i) {
		g := &s.groups[i]
		if free := g.matches(0); free != 0 {
			atomic.StoreUint64(&g.entries[bits.TrailingZeros(free)], e)
			s.count++
			return
		}
		atomic.AddUint32(&g.overflow, 1)
	}
}

// replace replaces an existing entry with one that has the same hash.
func (s *segment) replace(from, to uint64) {
	for i := s.home(uint32(from >> 32)); ; i = s.next(i) {
		g := &s.groups[i]
		if j := g.find(from); j < groupSize {
			atomic.StoreUint64(&g.entries[j], to)
			return
		}
	}
}

// remove removes an existing entry.
func (s *segment) remove(e uint64) {
	for i := s.home(uint32(e >> 32)); ; i = s.next(i) {
		g := &s.groups[i]
		if j := g.find(e); j < groupSize {
			atomic.StoreUint64(&g.entries[j], 0)
			s.count--
			return
		}
		atomic.AddUint32(&g.overflow, ^uint32(0))
	}
}

func (s *segment) all() iter.Seq[uint64] {
	return func(yield func(e uint64) bool) {
		for i := range s.groups {
			g := &s.groups[i]
			for j := range g.entries {
				if e := atomic.LoadUint64(&g.entries[j]); e != 0 && !yield(e) {
					return
				}
			}
		}
	}
}

// resized returns a copy of s with n groups.
func (s *segment) resized(n int) *segment {
	other := &segment{groups: make([]group, n), depth: s.depth}
	s.copyTo([2]*segment{other, other})
	return other
}

// copyTo adds each entry of s to one of two new segments, chosen by the next bit of its hash. No reader
// can see them yet, so it avoids atomic stores, which would cost more than the rest of the work.
func (s *segment) copyTo(halves [2]*segment) {
	for _, half := range halves {
		clear(half.groups) // reading a new page before writing it would take two page faults
	}
	for e := range s.all() {
		to := halves[e<<s.depth>>63]
		i := to.home(uint32(e >> 32))
		for to.groups[i].copied == groupSize {
			to.groups[i].overflow++
			i = to.next(i)
		}
		g := &to.groups[i]
		g.entries[g.copied] = e
		g.copied++
		to.count++
	}
}

// matches returns a bit for each entry of g that has hash h. It is unrolled and free of branches,
// because the processor cannot predict which entry matches.
func (g *group) matches(h uint32) uint {
	e := &g.entries
	return hasHash(&e[0], h) | hasHash(&e[1], h)<<1 | hasHash(&e[2], h)<<2 | hasHash(&e[3], h)<<3 |
		hasHash(&e[4], h)<<4 | hasHash(&e[5], h)<<5 | hasHash(&e[6], h)<<6
}

// hasHash returns 1 if an entry has hash h, and otherwise 0.
func hasHash(e *uint64, h uint32) uint {
	return uint(((atomic.LoadUint64(e)>>32 ^ uint64(h)) - 1) >> 63)
}

// find returns the index of e in g, or groupSize if it is not there.
func (g *group) find(e uint64) int {
	for j := range g.entries {
		if atomic.LoadUint64(&g.entries[j]) == e {
			return j
		}
	}
	return groupSize
}

// hasher is a keyed hash function. The zero value works, but is predictable.
type hasher struct{ a, b uint64 }

// Arbitrary constants with well-mixed bits.
const (
	mixA = 0x9e3779b97f4a7c15
	mixB = 0xc2b2ae3d27d4eb4f
)

func newHasher(seed uint64) hasher { return hasher{fold(seed^mixA, mixB), fold(seed^mixB, mixA)} }

// hash returns the hash of key. It is never 0, so that no entry looks like a free slot.
func (c *hasher) hash(key string) uint32 {
	b := unsafe.Slice(unsafe.StringData(key), len(key))
	h, k := c.a^mixA^uint64(len(b)), c.b^mixB
	for ; len(b) > 16; b = b[16:] {
		h = fold(binary.LittleEndian.Uint64(b)^k, binary.LittleEndian.Uint64(b[8:])^h)
	}
	var first, last uint64
	switch n := len(b); {
	case n >= 8:
		first, last = binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[n-8:])
	case n >= 4:
		first, last = uint64(binary.LittleEndian.Uint32(b)), uint64(binary.LittleEndian.Uint32(b[n-4:]))
	case n > 0:
		first, last = uint64(b[0]), uint64(b[n/2])<<8|uint64(b[n-1])
	}
	h = fold(fold(first^k, last^h)^mixA, k)
	return max(uint32(h>>32), 1)
}

// fold returns the XOR of the two halves of the 128-bit product of a and b.
func fold(a, b uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	return hi ^ lo
}
