package stream

import (
	"math/bits"
	"sync"
)

// bufferPool reuses the buffers of delivered messages. Their capacities are the powers of two from smallBytes
// to maxPrealloc. The zero value is ready to use.
type bufferPool struct {
	// Class 0 holds pointers to arrays, because a pointer to a slice would cost each small message an allocation.
	classes [sizeClasses]sync.Pool
}

const (
	sizeClasses = 8
	smallBytes  = maxPrealloc >> (sizeClasses - 1)
)

// sizeClass returns the first class whose buffers can hold n bytes.
func sizeClass(n int) int { return bits.Len(uint(max(n-1, 0) / smallBytes)) }

// get returns a buffer of n bytes with arbitrary contents. A nil pool always allocates.
func (s *bufferPool) get(n int) []byte {
	if s == nil || n > maxPrealloc {
		return make([]byte, n)
	}
	class := sizeClass(n)
	switch b := s.classes[class].Get().(type) {
	case *[smallBytes]byte:
		return b[:n]
	case *[]byte:
		return (*b)[:n]
	}
	return make([]byte, n, smallBytes<<class)
}

// put returns a buffer to the pool, if its capacity is that of a class.
func (s *bufferPool) put(b []byte) {
	class := sizeClass(cap(b))
	if class >= sizeClasses || cap(b) != smallBytes<<class {
		return
	}
	if class == 0 {
		s.classes[0].Put((*[smallBytes]byte)(b[:smallBytes]))
		return
	}
	large := b // keeps b from escaping to the heap in the other cases
	s.classes[class].Put(&large)
}

// Free returns the buffer of a message that was passed to Config.Deliver, so that it can be reused.
// Calling it is optional. Call it at most once per message, and do not use msg afterward.
func (l *Links) Free(msg []byte) { l.pool.put(msg) }
