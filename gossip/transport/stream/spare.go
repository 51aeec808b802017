package stream

import "sync"

// bufferPool reuses the buffers of delivered messages. The zero value is ready to use.
type spares struct{ small, large sync.Pool }

// Two sizes of messages are pooled, because they would otherwise cause most of the garbage: those
// up to smallBytes, mostly live updates, and those from minLargeBytes to maxPrealloc, mostly
// catch-up.
const (
	smallBytes = 2 << 10
	spareBytes = 16 << 10
)

// get returns a buffer of n bytes with arbitrary contents. A nil pool always allocates.
func (s *spares) take(n int) []byte {
	switch {
	case s == nil:
	case n <= smallBytes:
		if b, ok := s.small.Get().(*[smallBytes]byte); ok {
			return b[:n]
		}
		return new([smallBytes]byte)[:n]
	case n >= spareBytes:
		if b, ok := s.large.Get().(*[]byte); ok && cap(*b) >= n {
			return (*b)[:n]
		}
	}
	return make([]byte, n)
}

// put returns a buffer to the pool.
func (s *spares) put(b []byte) {
	switch {
	case cap(b) == smallBytes:
		s.small.Put((*[smallBytes]byte)(b[:smallBytes]))
	case cap(b) >= spareBytes && cap(b) <= trustBytes:
		large := b // keeps b from escaping to the heap in the other cases
		s.large.Put(&large)
	}
}

// Free returns the buffer of a message that was passed to Config.Deliver, so that it can be reused.
// Calling it is optional. Call it at most once per message, and do not use msg afterward.
func (l *Links) Free(msg []byte) { l.spares.put(msg) }
