package index

import (
	"iter"
	"slices"
	"sort"
	"strings"
)

// order lists the positions of the first count items of an Index, sorted by key. It takes a little
// over 4 bytes per item. New items are left out until a reader calls Sort, so an index that is never
// read in order does not pay for it.
type order struct {
	blocks  [][]uint32 // none is empty
	count   int
	deletes uint64 // number of items ever deleted from the index

	// catchingUp means that the last Sort did not finish. Until one does, each Add sorts one item,
	// so that a fast writer cannot stay ahead of a reader forever.
	catchingUp bool
}

// blockLen is the maximum length of a block. A change moves at most one block, or 2 KiB.
const blockLen = 512

func (x *Index[T, K]) sorted() *order {
	if x.order == nil {
		x.order = new(order)
	}
	return x.order
}

// SortedLen returns the number of items that have been sorted. Like the other methods that use the
// order, it counts as a write to the index.
func (x *Index[T, K]) SortedLen() int { return x.sorted().count }

// Sort sorts at most n more items, and reports whether all are sorted.
func (x *Index[T, K]) Sort(n int) bool {
	o := x.sorted()
	for end := min(o.count+n, x.Len()); o.count < end; o.count++ {
		x.insertSorted(uint32(o.count), x.keyAt(uint32(o.count)))
	}
	o.catchingUp = o.count < x.Len()
	return !o.catchingUp
}

// From iterates in order over the sorted items whose keys are at least key.
func (x *Index[T, K]) From(key string) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		o := x.sorted()
		for i, j := x.searchSorted(key); i < len(o.blocks); i, j = i+1, 0 {
			for _, pos := range o.blocks[i][j:] {
				if !yield(x.At(pos)) {
					return
				}
			}
		}
	}
}

// Sorter sorts all items of an index at once, while the index changes. That is several times faster
// than [Index.Sort].
type Sorter[T any, K Keyer[T]] struct {
	index *Index[T, K]
	order order
}

// NewSorter returns a Sorter for the current items. It takes constant time.
func (x *Index[T, K]) NewSorter() *Sorter[T, K] {
	return &Sorter[T, K]{x, order{count: x.Len(), deletes: x.sorted().deletes}}
}

// Sort sorts the items, and may run concurrently with a writer. It returns false if it notices that
// an item was deleted. Call it once.
func (s *Sorter[T, K]) Sort() bool {
	// Only a Delete changes the key at a position, and then Commit drops the result.
	keys, positions := make([]string, s.order.count), make([]uint32, s.order.count)
	for i := range positions {
		item := s.index.At(uint32(i))
		if item == nil {
			return false
		}
		keys[i], positions[i] = s.index.key(item), uint32(i)
	}
	slices.SortFunc(positions, func(a, b uint32) int { return strings.Compare(keys[a], keys[b]) })
	for block := range slices.Chunk(positions, blockLen*3/4) { // leave room for inserts
		s.order.blocks = append(s.order.blocks, slices.Clone(block))
	}
	return true
}

// Commit gives the index the result of a successful Sort. It does nothing if as many items are
// sorted already, or if a Delete has invalidated the positions.
func (s *Sorter[T, K]) Commit() {
	if o := s.index.sorted(); o.deletes == s.order.deletes && o.count < s.order.count {
		*o = s.order
	}
}

func (x *Index[T, K]) keyAt(pos uint32) string { return x.key(x.At(pos)) }

// searchSorted returns the block of the first key that is at least key, and its offset in that
// block. The offset may be the block's length.
func (x *Index[T, K]) searchSorted(key string) (i, j int) {
	blocks := x.order.blocks
	i = sort.Search(len(blocks), func(i int) bool { return x.keyAt(blocks[i][0]) > key })
	if i == 0 {
		return 0, 0
	}
	i--
	return i, sort.Search(len(blocks[i]), func(j int) bool { return x.keyAt(blocks[i][j]) >= key })
}

// insertSorted adds the position of a key that is not in the order yet.
func (x *Index[T, K]) insertSorted(pos uint32, key string) {
	o := x.order
	if len(o.blocks) == 0 {
		o.blocks = [][]uint32{{pos}}
		return
	}
	i, j := x.searchSorted(key)
	b := slices.Insert(o.blocks[i], j, pos)
	o.blocks[i] = b
	if len(b) < blockLen {
		return
	}
	half := slices.Clone(b[blockLen/2:])
	o.blocks[i] = b[:blockLen/2]
	o.blocks = slices.Insert(o.blocks, i+1, half)
}

// removeSorted updates the order before the item at pos is deleted and the last item takes its
// position.
func (x *Index[T, K]) removeSorted(pos uint32) {
	o := x.sorted()
	o.deletes++
	if int(pos) >= o.count {
		return
	}
	i, j := x.searchSorted(x.keyAt(pos))
	o.blocks[i] = slices.Delete(o.blocks[i], j, j+1)
	o.mergeBlocks(i)
	last, item := x.items.last()
	switch {
	case int(last) >= o.count:
		x.insertSorted(pos, x.key(item))
		return
	case last != pos:
		i, j := x.searchSorted(x.key(item))
		o.blocks[i][j] = pos
	}
	o.count--
}

// mergeBlocks drops block i if it is empty, or merges it with its neighbors if they are small.
func (o *order) mergeBlocks(i int) {
	if len(o.blocks[i]) == 0 {
		o.blocks = slices.Delete(o.blocks, i, i+1)
		return
	}
	for _, i := range [...]int{i, i - 1} {
		if i >= 0 && i+1 < len(o.blocks) && len(o.blocks[i])+len(o.blocks[i+1]) < blockLen/4 {
			o.blocks[i] = append(o.blocks[i], o.blocks[i+1]...)
			o.blocks = slices.Delete(o.blocks, i+1, i+2)
		}
	}
}
