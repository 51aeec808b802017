package index

import (
	"iter"
	"slices"
	"sync/atomic"
)

// array is a dense, paged array of pointers. Its method at may run concurrently with one writer.
// The zero value is empty.
type array[T any] struct {
	pages atomic.Pointer[[]page[T]]
	count int
}

// page holds pageLen items. The last page may be shorter, and may be unused.
type page[T any] []atomic.Pointer[T]

const pageLen = 1 << 12 // 32 KiB

// at returns the item at pos, or nil if pos is out of range.
func (a *array[T]) at(pos uint32) *T {
	pages := a.pages.Load()
	if pages == nil || int(pos/pageLen) >= len(*pages) {
		return nil
	}
	p := (*pages)[pos/pageLen]
	if int(pos%pageLen) >= len(p) {
		return nil
	}
	return p[pos%pageLen].Load()
}

// set replaces the item at pos.
func (a *array[T]) set(pos uint32, item *T) { (*a.pages.Load())[pos/pageLen][pos%pageLen].Store(item) }

// push appends an item and returns its position.
func (a *array[T]) push(item *T) (pos uint32) {
	pos = uint32(a.count)
	switch i, j := a.count/pageLen, a.count%pageLen; {
	case a.count == 0:
		a.pages.Store(&[]page[T]{make(page[T], 1)})
	case i == len(*a.pages.Load()):
		// An array that has filled one page is likely to fill another.
		more := append(*a.pages.Load(), make(page[T], pageLen))
		a.pages.Store(&more)
	case j == len((*a.pages.Load())[i]):
		a.resizeLastPage(min(2*j, pageLen))
	}
	a.count++
	a.set(pos, item)
	return pos
}

// last returns the last item and its position.
func (a *array[T]) last() (pos uint32, item *T) {
	pos = uint32(a.count - 1)
	return pos, a.at(pos)
}

// pop removes the last item.
func (a *array[T]) pop() {
	a.count--
	pages := *a.pages.Load()
	i, j := a.count/pageLen, a.count%pageLen
	pages[i][j].Store(nil)

	// An unused page stays for a while, or each pop and push at its start would allocate it again.
	hasUnusedPage := len(pages) > i+1
	switch {
	case a.count == 0:
		a.pages.Store(new([]page[T]))
	case hasUnusedPage && j < pageLen/2:
		// Clip the capacity, so that a later push cannot overwrite a page that a reader still uses.
		fewer := slices.Clip(pages[:i+1])
		a.pages.Store(&fewer)
	case j > 0 && j < len(pages[i])/4:
		a.resizeLastPage(2 * j)
	}
}

func (a *array[T]) resizeLastPage(n int) {
	pages := slices.Clone(*a.pages.Load())
	old := pages[len(pages)-1]
	p := make(page[T], n)
	for i := range min(n, len(old)) {
		p[i].Store(old[i].Load())
	}
	pages[len(pages)-1] = p
	a.pages.Store(&pages)
}

func (a *array[T]) all() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for pos := range a.count {
			if !yield(a.at(uint32(pos))) {
				return
			}
		}
	}
}
