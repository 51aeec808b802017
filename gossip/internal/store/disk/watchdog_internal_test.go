package disk

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The time for which a process is suspended does not show that its disk hangs.
func TestWatchdogIgnoresSuspension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Int32
		w := newWatchdog(func() { hangs.Add(1) })
		w.begin()

		// In a suspended process, a timer fires late.
		w.timer.Reset(time.Hour)
		time.Sleep(time.Hour + time.Second)
		if got := hangs.Load(); got != 0 {
			t.Fatalf("%d hangs were reported right after a suspension, want 0", got)
		}

		time.Sleep(hangTimeout)
		if got, hung := hangs.Load(), w.end(); got != 1 || !hung {
			t.Errorf("after %v more: %d hangs were reported, and end() = %t; want 1 and true", hangTimeout, got, hung)
		}
	})
}
