package index

import (
	"slices"
	"sort"
	"strings"
	"sync/atomic"
	"unsafe"
)

// A Subset refers to a few of the keys of an [Index] by their hashes, so that they can be read in
// order without sorting the whole index. The zero value is empty.
//
// Writers append hashes, and readers put them in the order of their keys. A reader sorts a copy and
// then publishes it, so readers never wait for each other. They must not run concurrently with a
// writer.
type Subset struct {
	// These are the parts of a slice. A reader replaces only the array, with one of the same size.
	array    atomic.Pointer[uint32]
	length   int32
	capacity int32
}

func (s *Subset) hashes() []uint32 { return unsafe.Slice(s.array.Load(), s.capacity)[:s.length] }

func (s *Subset) setHashes(hashes []uint32) {
	if array := unsafe.SliceData(hashes); array != s.array.Load() {
		s.array.Store(array)
	}
	s.length = int32(len(hashes))
	s.capacity = int32(cap(hashes))
}

// Len returns the number of keys.
func (s *Subset) Len() int { return int(s.length) }

// Add adds a key with hash h. See [Index.Hash].
func (s *Subset) Add(h uint32) {
	if s.capacity == 0 {
		s.setHashes([]uint32{h}) // append would allocate room for two
		return
	}
	s.setHashes(append(s.hashes(), h))
}

// Remove removes one key with hash h, if there is one.
func (s *Subset) Remove(h uint32) {
	hashes := s.hashes()
	if i := slices.Index(hashes, h); i >= 0 {
		s.setHashes(slices.Delete(hashes, i, i+1))
	}
}

// Clear removes all keys, and releases their memory.
func (s *Subset) Clear() { s.setHashes(nil) }

// ReadSubset returns the items whose keys start with prefix and have a hash in s, sorted by key.
// It takes linear time, plus a search for each key that was added since the last call.
func (x *Index[T, K]) ReadSubset(s *Subset, prefix string) []*T {
	hashes := s.hashes()
	items := make([]*T, 0, len(hashes))
	candidates := make([]*T, 0, 2)
	onePerHash := true
	for i, h := range hashes {
		for _, item := range x.AppendHashed(candidates, h) {
			if strings.HasPrefix(x.key(item), prefix) {
				items = append(items, item)
			}
		}
		onePerHash = onePerHash && len(items) == i+1
	}

	if !onePerHash {
		// Two keys with the prefix have the same hash, which is too rare to optimize.
		slices.SortFunc(items, func(a, b *T) int { return strings.Compare(x.key(a), x.key(b)) })
	} else if sorted := x.sortWithHashes(items, hashes); sorted != nil {
		s.array.Store(unsafe.SliceData(sorted))
	}
	return slices.Compact(items)
}

// sortWithHashes sorts items by insertion. It returns a copy of their hashes with the new order and
// the same capacity, or nil if the items were already sorted.
func (x *Index[T, K]) sortWithHashes(items []*T, hashes []uint32) (sorted []uint32) {
	greatest := ""
	for i, item := range items {
		key := x.key(item)
		if key >= greatest {
			greatest = key
			continue
		}

		if sorted == nil {
			sorted = make([]uint32, len(hashes), cap(hashes))
			copy(sorted, hashes)
		}

		to := sort.Search(i, func(j int) bool { return x.key(items[j]) > key })
		copy(items[to+1:], items[to:i])
		items[to] = item
		copy(sorted[to+1:], sorted[to:i])
		sorted[to] = hashes[i]
	}
	return sorted
}
