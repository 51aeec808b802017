package disk

import (
	"fmt"
	"sync"
	"time"
)

const (
	// hangTimeout is how long a commit may take before the disk counts as failing.
	hangTimeout = 20 * time.Second
	// The watchdog measures hangTimeout in steps. A suspension of the process, however long, counts as one step.
	hangSteps = 4
	hangStep  = hangTimeout / hangSteps
)

var errHung = fmt.Errorf("disk: a write has not completed in %v", hangTimeout)

// A watchdog detects I/O that neither succeeds nor fails, as on a detached network volume.
type watchdog struct {
	onHang func()
	timer  *time.Timer

	mu    sync.Mutex // held during onHang
	began time.Time  // the start of the current step, or zero if there is no I/O
	steps int        // completed during the current I/O
}

// newWatchdog returns a watchdog that calls onHang, between begin and end, once hangTimeout has passed.
func newWatchdog(onHang func()) *watchdog {
	w := &watchdog{onHang: onHang}
	w.timer = time.AfterFunc(hangStep, w.check)
	w.timer.Stop()
	return w
}

func (w *watchdog) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.steps = 0
	w.beginStep()
}

// beginStep sets the timer. The caller holds w.mu.
func (w *watchdog) beginStep() {
	w.began = time.Now()
	w.timer.Reset(hangStep)
}

// end reports whether onHang was called since begin.
func (w *watchdog) end() (hung bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.began = time.Time{}
	w.timer.Stop()
	return w.steps >= hangSteps
}

func (w *watchdog) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.began.IsZero() || time.Since(w.began) < hangStep { // the timer fired for earlier I/O
		return
	}
	w.steps++
	if w.steps < hangSteps {
		w.beginStep()
		return
	}
	w.onHang()
}
