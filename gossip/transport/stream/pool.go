package stream

import "sync"

// bufferPool reuses the buffers of delivered messages. The zero value is ready to use.
type bufferPool struct{ small, large sync.Pool }

// Two sizes of messages are pooled, because they would otherwise cause most of the garbage: those
// up to smallBytes, mostly live updates, and those from minLargeBytes to maxPrealloc, mostly
// catch-up.
const (
	smallBytes    = 2 << 10
	minLargeBytes = 16 << 10
)

// get returns a buffer of n bytes with arbitrary contents. A nil pool always allocates.
func (s *bufferPool) get(n int) []byte {
	switch {
	case s == nil:
	case n <= smallBytes:
		if b, ok := s.small.Get().(*[smallBytes]byte); ok {
			return b[:n]
		}
		return new([smallBytes]byte)[:n]
	case n >= minLargeBytes:
		if b, ok := s.large.Get().(*[]byte); ok && cap(*b) >= n {
			return (*b)[:n]
		}
	}
	return make([]byte, n)
}

// put returns a buffer to the pool.
func (s *bufferPool) put(b []byte) {
	switch {
	case cap(b) == smallBytes:
		s.small.Put((*[smallBytes]byte)(b[:smallBytes]))
	case cap(b) >= minLargeBytes && cap(b) <= maxPrealloc:
		large := b // keeps b from escaping to the heap in the other cases
		s.large.Put(&large)
	}
}

// Free returns the buffer of a message that was passed to Config.Deliver, so that it can be reused.
// Calling it is optional. Call it at most once per message, and do not use msg afterward.
func (l *Links) Free(msg []byte) { l.pool.put(msg) }
