package throttle

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

func TestHistoryStaysSmall(t *testing.T) {
	const writes, size = 100_000, 100
	h := newHistory(10 * time.Millisecond)
	now := time.Now()
	for v := range clock.Version(writes) {
		h.add(now, v+1, size)
		now = now.Add(time.Millisecond)
	}

	if len(h.marks) > maxMarks {
		t.Errorf("the history has %d marks, want at most %d", len(h.marks), maxMarks)
	}
	for _, v := range []int64{0, 1, writes / 2, writes - 3, writes, 2 * writes} {
		want := min(v, writes) * size
		if got := h.through(clock.Version(v)); got < want-1 || got > want {
			t.Errorf("through(%d) = %d, want %d", v, got, want)
		}
	}
	if got := h.total() - h.before(now.Add(-time.Second)); got != 1000*size {
		t.Errorf("the last second has %d bytes, want %d", got, 1000*size)
	}
}
