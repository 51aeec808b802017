package bubble

import (
	"runtime"
	"testing"
)

// The process keeps one processor until the last of several overlapping bubbles ends.
func TestOverlappingBubbles(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	var l limiter
	for i, step := range []struct {
		do   func()
		want int
	}{{l.enter, 1}, {l.enter, 1}, {l.leave, 1}, {l.leave, 3}} {
		step.do()
		if got := runtime.GOMAXPROCS(0); got != step.want {
			t.Fatalf("step %d: GOMAXPROCS is %d, want %d", i, got, step.want)
		}
	}
}
