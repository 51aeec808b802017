package disk

import (
	"fmt"
	"sync"
	"time"
)

// hangTimeout is how long a commit may take before the disk counts as failing.
const hangTimeout = 20 * time.Second

var errHung = fmt.Errorf("disk: a write has not completed in %v", hangTimeout)

// A watchdog detects I/O that neither succeeds nor fails, as on a detached network volume.
type watchdog struct {
	onHang func()
	timer  *time.Timer

	mu    sync.Mutex // held during onHang
	began time.Time  // the start of the current I/O, or zero
	hung  bool
}

// newWatchdog returns a watchdog that calls onHang, between begin and end, once hangTimeout has passed.
func newWatchdog(onHang func()) *watchdog {
	w := &watchdog{onHang: onHang}
	w.timer = time.AfterFunc(hangTimeout, w.check)
	w.timer.Stop()
	return w
}

func (w *watchdog) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.began, w.hung = time.Now(), false
	w.timer.Reset(hangTimeout)
}

// end reports whether onHang was called since begin.
func (w *watchdog) end() (hung bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.began = time.Time{}
	w.timer.Stop()
	return w.hung
}

func (w *watchdog) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.began.IsZero() && time.Since(w.began) >= hangTimeout { // the timer may have fired for earlier I/O
		w.hung = true
		w.onHang()
	}
}
