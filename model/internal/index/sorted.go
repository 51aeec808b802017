package index

import (
	"iter"
	"slices"
	"sort"
)

// order lists the positions of the first count items of an Index, except the hidden ones, sorted by key.
// It takes a little over 4 bytes per item. New items are left out until a reader calls Sort, so an index
// that is never read in order does not pay for it.
//
// The methods that use the order must not run concurrently with a writer. Concurrent readers call them
// through [Index.TryWithOrder].
type order struct {
	blocks [][]uint32 // none is empty
	len    int        // number of positions in blocks
	count  int

	// While a Sorter runs, changed collects the positions whose items are hidden, shown, moved, or deleted.
	// Otherwise it is nil.
	changed *positionSet
	// pending holds the shown items below count that a Sorter has left for Sort.
	pending *positionSet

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

// covers reports whether the item at pos is in the blocks, provided that it is not hidden.
func (o *order) covers(pos uint32) bool { return int(pos) < o.count && !o.pending.has(pos) }

// IsHidden reports whether the item at pos is hidden.
func (x *Index[T, K]) IsHidden(pos uint32) bool { return x.hidden.has(pos) }

// ShownLen returns the number of items that are not hidden.
func (x *Index[T, K]) ShownLen() int { return x.Len() - x.hidden.len() }

// SetHidden hides or shows the item at pos. A hidden item, such as a tombstone, is left out of the order,
// so ordered reads do not pay for it. Lookups and [Index.All] still find it. New items are shown, and
// [Index.Replace] does not change whether an item is hidden.
func (x *Index[T, K]) SetHidden(pos uint32, hidden bool) {
	if x.hidden.has(pos) == hidden {
		return
	}
	if x.hidden == nil {
		x.hidden = new(positionSet)
	}
	x.leaveOrder(pos)
	x.hidden.set(pos, hidden)
	x.enterOrder(pos)
}

// IsSorted reports whether all shown items are sorted. If so, only a writer can change the order.
func (x *Index[T, K]) IsSorted() bool { return x.isSorted.Load() }

// TryWithOrder calls f, which may use the order, and reports whether it did. If the index is sorted, any number of calls
// run at once. Otherwise f might change the order, so only one call succeeds at a time. It never waits.
func (x *Index[T, K]) TryWithOrder(f func()) bool {
	if x.IsSorted() {
		f()
		return true
	}
	return x.tryAlone(f)
}

func (x *Index[T, K]) tryAlone(f func()) bool {
	if x.isClaimed.Load() { // unlike a failed swap, a load does not slow down the reader that has the claim
		return false
	}
	claimed := x.isClaimed.CompareAndSwap(false, true)
	if !claimed {
		return false
	}
	defer x.isClaimed.Store(false)
	f()
	return true
}

// SortedLen returns the number of shown items that have been sorted.
func (x *Index[T, K]) SortedLen() int { return x.sorted().len }

// UnsortedLen returns the number of shown items that have not been sorted.
func (x *Index[T, K]) UnsortedLen() int { return x.ShownLen() - x.SortedLen() }

// Sort sorts at most n more of the shown items, and reports whether all are sorted.
func (x *Index[T, K]) Sort(n int) bool {
	if x.IsSorted() {
		return true
	}
	o := x.sorted()
	for ; n > 0 && o.len < x.ShownLen(); n-- {
		pos := x.hidden.skip(uint32(o.count))
		if int(pos) < x.Len() {
			o.count = int(pos) + 1
		} else {
			o.count = x.Len()
			pos = o.pending.pop()
		}
		x.insertSorted(pos)
	}
	o.catchingUp = o.len < x.ShownLen()
	if o.catchingUp {
		return false
	}
	o.pending = nil
	x.isSorted.Store(true) // last, because other readers may then use the order
	return true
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

// insertSorted adds a position that is not in the order yet.
func (x *Index[T, K]) insertSorted(pos uint32) {
	o := x.order
	o.len++
	if len(o.blocks) == 0 {
		o.blocks = [][]uint32{{pos}}
		return
	}
	i, j := x.searchSorted(x.keyAt(pos))
	b := slices.Insert(o.blocks[i], j, pos)
	o.blocks[i] = b
	if len(b) < blockLen {
		return
	}
	half := slices.Clone(b[blockLen/2:])
	o.blocks[i] = b[:blockLen/2]
	o.blocks = slices.Insert(o.blocks, i+1, half)
}

// locateSorted returns the block and offset of a position that is in the order.
func (x *Index[T, K]) locateSorted(pos uint32) (i, j int) {
	blocks := x.order.blocks
	i, j = x.searchSorted(x.keyAt(pos))
	if j < len(blocks[i]) && blocks[i][j] == pos {
		return i, j
	}
	// A key that is damaged in memory has misled the search.
	i = slices.IndexFunc(blocks, func(b []uint32) bool { return slices.Contains(b, pos) })
	return i, slices.Index(blocks[i], pos)
}

// leaveOrder takes pos out of the order before its item is hidden, shown, moved, or deleted.
func (x *Index[T, K]) leaveOrder(pos uint32) {
	o := x.order
	if o == nil {
		return
	}
	if o.changed != nil {
		o.changed.set(pos, true)
	}
	if o.covers(pos) && !x.IsHidden(pos) {
		i, j := x.locateSorted(pos)
		o.blocks[i] = slices.Delete(o.blocks[i], j, j+1)
		o.len--
		o.mergeBlocks(i)
	}
	o.pending.set(pos, false)
}

// enterOrder puts a new or changed position into the order, or leaves that to Sort.
func (x *Index[T, K]) enterOrder(pos uint32) {
	switch {
	case x.order == nil || x.IsHidden(pos):
	case x.order.covers(pos):
		x.insertSorted(pos)
	case x.IsSorted():
		x.isSorted.Store(false)
	}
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
