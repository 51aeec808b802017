package stream

import "testing"

// A buffer has the requested size, whether or not it is reused. A subslice of a buffer is not
// pooled.
func TestBufferPool(t *testing.T) {
	var s bufferPool
	for _, n := range []int{0, 1, smallBytes, smallBytes + 1, minLargeBytes - 1, minLargeBytes, maxPrealloc, 2 * maxPrealloc} {
		b := s.get(n)
		for range 2 {
			if len(b) != n {
				t.Fatalf("get(%d) returned %d bytes", n, len(b))
			}
			s.put(b)
			b = s.get(n)
		}
	}
	if b := (*bufferPool)(nil).get(5); len(b) != 5 {
		t.Errorf("get(5) on a nil pool returned %d bytes", len(b))
	}
	small := s.get(10)
	small[0] = 1
	if s.put(small[1:]); s.get(smallBytes)[0] == 1 {
		t.Error("a subslice of a buffer was pooled")
	}
}
