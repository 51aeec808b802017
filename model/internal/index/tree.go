package index

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
)

// Tree is a map with sorted string keys, of which a snapshot can be taken in constant time. It is a
// B-tree that shares its nodes with its snapshots, and copies a shared node before changing it.
//
// Like a map, a Tree allows concurrent reads only while it is not modified. Taking a snapshot counts
// as a read. The zero value is empty. A Tree must not be copied.
type Tree[V any] struct {
	current View[V]
	// generation counts the snapshots. Nodes of earlier generations may be shared.
	generation atomic.Uint64
}

// View is the contents of a [Tree] at one moment. It never changes, so reading it needs no lock.
// Its values are shallow copies. The zero value is empty.
type View[V any] struct {
	root *node[V] // nil if empty
	size int
}

// A node has between minEntries and maxEntries entries, except that the root may have fewer.
const (
	minEntries = 15
	maxEntries = 2*minEntries + 1
)

// node is a node of a Tree. Every key in it belongs to a current entry, so a deleted key's memory
// is released.
type node[V any] struct {
	entries    []treeEntry[V]
	children   []*node[V] // nil in a leaf; otherwise children[i] holds the keys before entries[i]
	generation uint64     // the tree's generation when the node was made

	// Keys are scattered in memory, so reading one is slow. All keys in the node share their first
	// shared bytes, and heads holds the next four bytes of each, which usually decide a search.
	shared int
	heads  [maxEntries]uint32
}

type treeEntry[V any] struct {
	key   string
	value V
}

// Snapshot returns the current contents.
func (t *Tree[V]) Snapshot() View[V] {
	t.generation.Add(1)
	return t.current
}

// Generation returns a number that changes whenever a snapshot is taken.
func (t *Tree[V]) Generation() uint64 { return t.generation.Load() }

// Len returns the number of entries.
func (t *Tree[V]) Len() int { return t.current.size }

// Get returns the value of key, or the zero value if there is none.
func (t *Tree[V]) Get(key string) V { return t.current.Get(key) }

// Lookup returns the value of key and reports whether it exists.
func (t *Tree[V]) Lookup(key string) (V, bool) { return t.current.Lookup(key) }

// From is like [View.From]. The tree must not change until the iteration is over.
func (t *Tree[V]) From(start string) iter.Seq2[string, V] { return t.current.From(start) }

// Prefix is like [View.Prefix]. The tree must not change until the iteration is over.
func (t *Tree[V]) Prefix(prefix string) iter.Seq2[string, V] { return t.current.Prefix(prefix) }

// Set sets the value of key. If the key exists, the tree releases the old key's memory.
func (t *Tree[V]) Set(key string, v V) {
	if t.current.root == nil {
		t.current.root = &node[V]{generation: t.Generation()}
	}
	n := t.ownRoot()
	if len(n.entries) == maxEntries {
		n = &node[V]{children: []*node[V]{n}, generation: n.generation}
		n.split(0)
		t.current.root = n
	}
	for {
		i, found := n.search(key)
		switch {
		case found:
			n.entries[i] = treeEntry[V]{key, v}
			return
		case n.children == nil:
			n.insertEntry(i, treeEntry[V]{key, v})
			t.current.size++
			return
		case len(n.children[i].entries) == maxEntries:
			n.split(i)
		default:
			n = n.ownChild(i)
		}
	}
}

// Edit returns a pointer through which the value of key can be changed, or nil if there is none.
// The pointer is valid until the next change or snapshot. Calling Edit counts as a change.
func (t *Tree[V]) Edit(key string) *V {
	if t.current.root == nil {
		return nil
	}
	for n := t.ownRoot(); ; {
		i, found := n.search(key)
		switch {
		case found:
			return &n.entries[i].value
		case n.children == nil:
			return nil
		}
		n = n.ownChild(i)
	}
}

// Delete removes key, if it exists.
func (t *Tree[V]) Delete(key string) {
	if t.current.root == nil {
		return
	}
	root := t.ownRoot()
	if root.delete(key) {
		t.current.size--
	}
	if len(root.entries) == 0 {
		if t.current.root = nil; root.children != nil {
			t.current.root = root.children[0]
		}
	}
}

// ownRoot returns the root, after replacing it with a copy if it may be shared.
func (t *Tree[V]) ownRoot() *node[V] { return own(&t.current.root, t.Generation()) }

// ownChild returns a child of n, after replacing it with a copy if it may be shared. Like all
// methods that change a node, it requires that n is not shared.
func (n *node[V]) ownChild(i int) *node[V] { return own(&n.children[i], n.generation) }

func own[V any](link **node[V], generation uint64) *node[V] {
	if n := *link; n.generation != generation {
		c := *n
		c.entries, c.children, c.generation = slices.Clone(n.entries), slices.Clone(n.children), generation
		*link = &c
	}
	return *link
}

// search returns the position of the first entry that is not before key, and whether it has key.
func (n *node[V]) search(key string) (int, bool) {
	if len(n.entries) == 0 {
		return 0, false
	}
	if prefix := n.entries[0].key[:n.shared]; !strings.HasPrefix(key, prefix) {
		if key < prefix {
			return 0, false
		}
		return len(n.entries), false
	}
	heads, h := n.heads[:len(n.entries)], head(key[n.shared:])
	low := 0
	for low < len(heads) && heads[low] < h {
		low++
	}
	high := low
	for high < len(heads) && heads[high] == h {
		high++
	}
	for low < high {
		middle := int(uint(low+high) / 2)
		switch c := strings.Compare(n.entries[middle].key, key); {
		case c < 0:
			low = middle + 1
		case c > 0:
			high = middle
		default:
			return middle, true
		}
	}
	return low, false
}

// head returns the first four bytes of s, padded with zeros, as a number that sorts as they do.
func head(s string) uint32 {
	var b [4]byte
	copy(b[:], s)
	return binary.BigEndian.Uint32(b[:])
}

// setEntries replaces all entries, of which there must be at least one.
func (n *node[V]) setEntries(entries []treeEntry[V]) {
	first, last := entries[0].key, entries[len(entries)-1].key
	n.entries, n.shared = entries, 0
	for n.shared < min(len(first), len(last)) && first[n.shared] == last[n.shared] {
		n.shared++
	}
	for i := range entries {
		n.heads[i] = head(entries[i].key[n.shared:])
	}
}

// insertEntry inserts e at position i.
func (n *node[V]) insertEntry(i int, e treeEntry[V]) {
	if len(n.entries) == 0 || !strings.HasPrefix(e.key, n.entries[0].key[:n.shared]) {
		n.setEntries(insert(n.entries, i, e))
		return
	}
	n.entries = insert(n.entries, i, e)
	copy(n.heads[i+1:], n.heads[i:])
	n.heads[i] = head(e.key[n.shared:])
}

// removeEntry removes and returns entry i.
func (n *node[V]) removeEntry(i int) treeEntry[V] {
	copy(n.heads[i:], n.heads[i+1:])
	return pop(&n.entries, i)
}

// split replaces the full child i with two halves, and moves its middle entry to n. The halves have
// no spare capacity, because keys that are added in order never return to the first one.
func (n *node[V]) split(i int) {
	full := n.children[i]
	left, right := &node[V]{generation: n.generation}, &node[V]{generation: n.generation}
	left.setEntries(slices.Clone(full.entries[:minEntries]))
	right.setEntries(slices.Clone(full.entries[minEntries+1:]))
	if full.children != nil {
		left.children = slices.Clone(full.children[:minEntries+1])
		right.children = slices.Clone(full.children[minEntries+1:])
	}
	n.insertEntry(i, full.entries[minEntries])
	n.children[i] = left
	n.children = insert(n.children, i+1, right)
}

// delete removes key from the subtree and reports whether it existed. It may leave n itself one
// entry short of the minimum.
func (n *node[V]) delete(key string) bool {
	i, found := n.search(key)
	switch {
	case n.children == nil:
		if found {
			n.removeEntry(i)
		}
		return found
	case found:
		n.removeEntry(i)
		n.insertEntry(i, n.ownChild(i).deleteLast())
	default:
		found = n.ownChild(i).delete(key)
	}
	n.refill(i)
	return found
}

// deleteLast is like delete, but removes and returns the last entry of the subtree.
func (n *node[V]) deleteLast() treeEntry[V] {
	if n.children == nil {
		return n.removeEntry(len(n.entries) - 1)
	}
	i := len(n.entries)
	last := n.ownChild(i).deleteLast()
	n.refill(i)
	return last
}

// refill restores the minimum size of child i, by merging it with a neighbor or taking an entry
// from that neighbor.
func (n *node[V]) refill(i int) {
	if len(n.children[i].entries) >= minEntries {
		return
	}
	i = max(i-1, 0) // the entry between the child and its neighbor
	left, right := n.ownChild(i), n.ownChild(i+1)
	switch {
	case len(left.entries)+len(right.entries) < maxEntries:
		left.setEntries(slices.Concat(left.entries, n.entries[i:i+1], right.entries))
		left.children = slices.Concat(left.children, right.children)
		n.removeEntry(i)
		pop(&n.children, i+1)
	case len(left.entries) < minEntries:
		left.insertEntry(len(left.entries), n.removeEntry(i))
		n.insertEntry(i, right.removeEntry(0))
		if left.children != nil {
			left.children = insert(left.children, len(left.children), pop(&right.children, 0))
		}
	default:
		right.insertEntry(0, n.removeEntry(i))
		n.insertEntry(i, left.removeEntry(len(left.entries)-1))
		if left.children != nil {
			right.children = insert(right.children, 0, pop(&left.children, len(left.children)-1))
		}
	}
}

// insert is like slices.Insert, but does not grow s beyond what a node can use.
func insert[T any](s []T, i int, v T) []T {
	if len(s) == cap(s) {
		s = append(make([]T, 0, min(2*len(s)+1, maxEntries+1)), s...)
	}
	return slices.Insert(s, i, v)
}

// pop removes and returns element i of *s.
func pop[T any](s *[]T, i int) T {
	v := (*s)[i]
	*s = slices.Delete(*s, i, i+1)
	return v
}

// Len returns the number of entries.
func (s View[V]) Len() int { return s.size }

// Get returns the value of key, or the zero value if there is none.
func (s View[V]) Get(key string) V {
	v, _ := s.Lookup(key)
	return v
}

// Lookup returns the value of key and reports whether it exists.
func (s View[V]) Lookup(key string) (v V, ok bool) {
	for n := s.root; n != nil; {
		i, found := n.search(key)
		if found {
			return n.entries[i].value, true
		}
		if n.children == nil {
			break
		}
		n = n.children[i]
	}
	return v, false
}

// From iterates in order over the entries whose keys are not before start.
func (s View[V]) From(start string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		if s.root != nil {
			s.root.ascend(start, yield)
		}
	}
}

// Prefix iterates in order over the entries whose keys start with prefix.
func (s View[V]) Prefix(prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for key, v := range s.From(prefix) {
			if !strings.HasPrefix(key, prefix) || !yield(key, v) {
				return
			}
		}
	}
}

// ascend yields the entries of the subtree from start on. It returns false if yield does.
func (n *node[V]) ascend(start string, yield func(string, V) bool) bool {
	i := 0
	if start != "" {
		i, _ = n.search(start)
	}
	for ; ; i++ {
		if n.children != nil && !n.children[i].ascend(start, yield) {
			return false
		}
		if i == len(n.entries) {
			return true
		}
		if !yield(n.entries[i].key, n.entries[i].value) {
			return false
		}
		start = ""
	}
}
