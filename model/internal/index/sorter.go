package index

import (
	"slices"
	"strings"
)

// Sorter sorts all shown items of an index at once, while the index changes. That is several times faster
// than [Index.Sort], to which it leaves the items that are added, moved, or shown again in the meantime.
type Sorter[T any, K Keyer[T]] struct {
	index   *Index[T, K]
	changed *positionSet // order.changed, which Sort must not read
	blocks  [][]uint32   // the result

	// The state of the index at the start.
	count  int
	hidden *positionSet
}

// NewSorter returns a Sorter for the current items. It copies at most one bit per item.
func (x *Index[T, K]) NewSorter() *Sorter[T, K] {
	o := x.sorted()
	if o.changed == nil {
		o.changed = new(positionSet)
	}
	return &Sorter[T, K]{index: x, changed: o.changed, count: x.Len(), hidden: x.hidden.clone()}
}

type keyedPosition struct {
	key string
	pos uint32
}

// Sort sorts the items, and may run concurrently with a writer. Call it once.
func (s *Sorter[T, K]) Sort() {
	keys := make([]keyedPosition, 0, s.count-s.hidden.len())
	for pos := s.hidden.skip(0); int(pos) < s.count; pos = s.hidden.skip(pos + 1) {
		// Only a Delete changes the key at a position, and then Commit drops that position.
		if item := s.index.At(pos); item != nil {
			keys = append(keys, keyedPosition{s.index.key(item), pos})
		}
	}
	s.blocks = sortIntoBlocks(keys)
}

func sortIntoBlocks(keys []keyedPosition) (blocks [][]uint32) {
	slices.SortFunc(keys, func(a, b keyedPosition) int { return strings.Compare(a.key, b.key) })
	for chunk := range slices.Chunk(keys, blockLen*3/4) { // leave room for inserts
		block := make([]uint32, len(chunk))
		for i, k := range chunk {
			block[i] = k.pos
		}
		blocks = append(blocks, block)
	}
	return blocks
}

// Commit gives the index the result of Sort, unless another Sorter or [Index.Sort] has finished first.
// Like [Index.TryWithOrder], it does nothing and returns false if another reader is using the order.
func (s *Sorter[T, K]) Commit() bool { return s.index.tryAlone(s.commit) }

func (s *Sorter[T, K]) commit() {
	x := s.index
	old := x.order
	if old.changed != s.changed {
		return
	}
	old.changed = nil
	count := min(s.count, x.Len())
	if old.count >= count || x.IsSorted() {
		return
	}
	x.order = &order{count: count, pending: new(positionSet)}
	x.order.appendBlocks(s.blocks, s.changed)
	for pos := range s.changed.all {
		switch {
		case int(pos) >= count || x.IsHidden(pos):
		case old.covers(pos):
			// A sorted item must stay sorted, because a reader may be between two pages.
			x.insertSorted(pos)
		default:
			x.order.pending.set(pos, true)
		}
	}
}

// appendBlocks takes over blocks, without the positions in omit.
func (o *order) appendBlocks(blocks [][]uint32, omit *positionSet) {
	for _, block := range blocks {
		if omit.len() > 0 {
			block = slices.DeleteFunc(block, omit.has)
		}
		o.blocks = append(o.blocks, block)
		o.len += len(block)
		o.mergeBlocks(len(o.blocks) - 1)
	}
}
