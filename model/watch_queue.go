package model

import "math/bits"

// A keyedQueue holds the changes of a watch in order, and finds them by key. The zero value is empty.
//
// The node waits while a watch queues a change, so every operation takes constant time, and few
// allocate. The entries are in chunks, and refer to each other by position. They also form a hash table
// that grows by linear hashing: each new entry adds one bucket, and splits another.
type keyedQueue[T any] struct {
	// The entry at position 0 holds no value. It joins the ends of the queue, and 0 ends all other lists.
	chunks [][]queueEntry[T]
	size   uint32 // number of entries, and of buckets
	free   uint32 // first unused entry; the others follow through next
	len    int    // number of values
}

type queueEntry[T any] struct {
	value      T
	prev, next uint32 // neighbors in the queue
	hash       uint32 // of the value's key
	chain      uint32 // next entry in the same chain
	// bucket is the bucket with this entry's position, and is unrelated to value. It has one chain for
	// each value of a hash's top bit.
	bucket [2]uint32
}

// maxIdleEntries is the largest number of entries that an empty queue keeps for reuse. It is enough for
// the changes of one message of a catch-up.
const maxIdleEntries = 4 * bufferSlack

// chunkLen is the length of a full chunk. An array that is stored in chunks grows without being copied.
const chunkLen = 256

// extendChunks makes room for position n in chunks, which have room for all earlier ones. The first
// chunk starts small, because most watches never hold much.
func extendChunks[T any](chunks [][]T, n uint32) [][]T {
	switch {
	case int(n/chunkLen) == len(chunks):
		return append(chunks, make([]T, min(n+2, chunkLen)))
	case n < chunkLen && int(n) == len(chunks[0]):
		chunks[0] = append(make([]T, 0, 2*n), chunks[0]...)[:2*n]
	}
	return chunks
}

func (q *keyedQueue[T]) at(pos uint32) *queueEntry[T] {
	return &q.chunks[pos/chunkLen][pos%chunkLen]
}

// bucketOf returns the bucket of a hash in a table with size buckets.
func bucketOf(hash, size uint32) uint32 {
	mask := uint32(1)<<bits.Len32(size) - 1
	missing := (size - 1 - hash&mask) >> 31 // 1 if that bucket does not exist yet; a branch would be unpredictable
	return hash & (mask >> missing)
}

// head returns the start of the chain for a hash.
func (q *keyedQueue[T]) head(hash uint32) *uint32 {
	return &q.at(bucketOf(hash, q.size)).bucket[hash>>31]
}

// find returns the value that has the given hash and satisfies match, and its position. The pointer is
// nil if there is none, and is valid until the queue changes.
func (q *keyedQueue[T]) find(hash uint32, match func(*T) bool) (pos uint32, value *T) {
	if q.len == 0 {
		return 0, nil
	}
	for pos = *q.head(hash); pos != 0; {
		e := q.at(pos)
		if e.hash == hash && match(&e.value) {
			return pos, &e.value
		}
		pos = e.chain
	}
	return 0, nil
}

// push appends a value whose key has the given hash, and is not in the queue.
func (q *keyedQueue[T]) push(hash uint32, value T) {
	for q.free == 0 {
		q.grow()
	}
	pos := q.free
	e := q.at(pos)
	ends := q.at(0)
	head := q.head(hash)
	q.free = e.next
	e.value, e.hash = value, hash
	e.chain = *head
	*head = pos
	e.prev, e.next = ends.prev, 0
	q.at(e.prev).next = pos
	ends.prev = pos
	q.len++
}

// grow adds an unused entry and its bucket.
func (q *keyedQueue[T]) grow() {
	added := q.size
	q.chunks = extendChunks(q.chunks, added)
	q.size = added + 1
	q.free = added

	// The hashes that belong in the new bucket have all been in one older bucket. Relink its entries.
	// q.size has already grown, so head chooses between the two.
	split := q.at(bucketOf(added, added))
	for i, pos := range split.bucket {
		split.bucket[i] = 0
		for pos != 0 {
			e := q.at(pos)
			head := q.head(e.hash)
			next := e.chain
			e.chain = *head
			*head = pos
			pos = next
		}
	}
}

// remove removes the value at pos.
func (q *keyedQueue[T]) remove(pos uint32) {
	e := q.at(pos)
	link := q.head(e.hash)
	for *link != pos {
		link = &q.at(*link).chain
	}
	*link = e.chain
	q.at(e.prev).next = e.next
	q.at(e.next).prev = e.prev
	e.value = *new(T)
	e.next = q.free
	q.free = pos
	q.len--
}

// all yields the hashes and values in order. The queue must not change meanwhile.
func (q *keyedQueue[T]) all(yield func(uint32, *T) bool) {
	if q.len == 0 {
		return
	}
	for pos := q.at(0).next; pos != 0 && yield(q.at(pos).hash, &q.at(pos).value); {
		pos = q.at(pos).next
	}
}

// drain empties the queue. It yields the values in order, and releases each as it goes. A small queue
// keeps its entries for reuse, unless the iteration ends early.
func (q *keyedQueue[T]) drain(yield func(T) bool) {
	// Work on a copy, so that q is empty and valid even if yield ends the iteration while the chains are
	// only partly cleared.
	old := *q
	*q = keyedQueue[T]{}
	if old.size == 0 {
		return
	}
	ends := old.at(0)
	keep := old.size <= maxIdleEntries
	for pos := ends.next; pos != 0; {
		e := old.at(pos)
		if keep {
			*old.head(e.hash) = 0
		}
		value := e.value
		e.value = *new(T)
		pos = e.next
		if !yield(value) {
			return
		}
	}
	if keep {
		// The drained entries are still linked through next, so they join the free list in one step.
		old.at(ends.prev).next = old.free
		old.free = ends.next
		old.len = 0
		ends.prev, ends.next = 0, 0
		*q = old
	}
}

// moveTo replaces the values of dst with those of q, and empties q. If dst is empty, q reuses its entries.
func (q *keyedQueue[T]) moveTo(dst *keyedQueue[T]) {
	if dst.len > 0 {
		*dst = keyedQueue[T]{}
	}
	*q, *dst = *dst, *q
	if dst.len == 0 && dst.size > maxIdleEntries {
		*dst = keyedQueue[T]{} // nothing will drain it
	}
}
