// Package bubble runs tests in virtual time, in a bubble of package testing/synctest, and makes
// that safe under the race detector.
//
// All timers of a bubble share one context of the race detector. If two threads run timers at the
// same moment, the process dies with "ThreadSanitizer: CHECK failed" or a segmentation violation
// (https://go.dev/issue/78156). So under the race detector, the process has one processor while
// any bubble exists. The detector still finds races, because it looks for unordered accesses,
// which need not be simultaneous.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Test is like synctest.Test. Parallel tests may call it.
func Test(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	if raceDetector {
		running.enter()
		defer running.leave()
	}
	synctest.Test(t, f)
}

var running limiter

// limiter keeps GOMAXPROCS at 1 from the first enter to the last leave.
type limiter struct {
	mu      sync.Mutex
	bubbles int
	procs   int // GOMAXPROCS before the first enter
}

func (l *limiter) enter() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bubbles++
	if l.bubbles == 1 {
		l.procs = runtime.GOMAXPROCS(1)
	}
}

func (l *limiter) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bubbles--
	if l.bubbles == 0 {
		runtime.GOMAXPROCS(l.procs)
	}
}
