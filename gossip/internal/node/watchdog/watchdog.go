// Package watchdog logs that a node is stuck, with the stack of the function that is the likely
// cause. It only warns.
//
// A watchdog has no goroutine, and has a timer only while something is being timed. It takes none
// of the node's locks, because a goroutine that waits for a mutex stops the clock of a synctest
// bubble.
package watchdog

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/logqueue"
)

const (
	// A stall is counted in steps, so that a suspension of the process adds only one step to it.
	step       = time.Second
	stallSteps = 10

	// After promptReports stalls, a node logs at most one per reportInterval.
	promptReports  = 5
	reportInterval = 10 * time.Minute
)

// A Watchdog reports the stalls of one node. Its methods are safe for concurrent use, and do
// nothing on a nil *Watchdog.
type Watchdog struct {
	log   *logqueue.Queue
	calls sync.Pool // of *Watch

	mu       sync.Mutex
	models   []string // the names of the custom models' types
	stalled  int      // the number of watches whose current stall has been reported
	reports  int
	reported time.Time // of the latest report
}

// New returns a Watchdog that writes to log, or nil if log discards its lines.
func New(log *logqueue.Queue) *Watchdog {
	if log.Logger().Handler() == slog.DiscardHandler {
		return nil
	}

	d := &Watchdog{log: log}
	d.calls.New = func() any { return d.NewWatch() }
	return d
}

// NoteModel records the type of an attached model. A method of a custom model can hold the read
// lock without any frame of the library on its stack, so it can be recognized only by the name of
// its type.
func (d *Watchdog) NoteModel(model any) {
	if d == nil {
		return
	}
	name, isCustom := customTypeName(model)

	d.mu.Lock()
	defer d.mu.Unlock()
	if isCustom && !slices.Contains(d.models, name) {
		d.models = append(d.models, name)
	}
}

// Time calls f, and reports a stall if f does not return. It is for user functions that run without
// the node's locks, but can still block replication.
func (d *Watchdog) Time(f func()) {
	if d == nil {
		f()
		return
	}

	w := d.calls.Get().(*Watch)
	defer d.calls.Put(w)
	w.Start()
	defer w.Stop()
	f()
}

// beginStall logs a stall, unless another watch has already reported it. It returns false if the
// rate limit postpones the report. After a true result, the caller must call endStall.
func (d *Watchdog) beginStall() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stalled > 0 {
		d.stalled++
		return true
	}
	if d.reports >= promptReports && time.Since(d.reported) < reportInterval {
		return false
	}

	d.stalled++
	d.reports++
	d.reported = time.Now()

	found := diagnose(process.stacks(), d.models)
	d.log.Log(slog.LevelWarn, "the node is stuck, and may be serving old values",
		"reason", found.reason, "function", found.function, "stack", found.stacks)
	return true
}

func (d *Watchdog) endStall() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stalled--
}

// A Watch times one activity at a time. Its methods do nothing on a nil *Watch.
type Watch struct {
	dog *Watchdog

	mu      sync.Mutex  // held during a report, so that none outlives Stop
	timer   *time.Timer // nil until the first Start
	running bool
	steps   int  // since Start
	stalled bool // beginStall has returned true
}

// NewWatch returns a stopped watch, or nil if d is nil.
func (d *Watchdog) NewWatch() *Watch {
	if d == nil {
		return nil
	}
	return &Watch{dog: d}
}

// Start begins an activity, which is reported unless Stop is called within 10 seconds.
func (w *Watch) Start() {
	if w == nil {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.running = true
	w.steps = 0
	if w.timer == nil {
		w.timer = time.AfterFunc(step, w.advance)
	} else {
		w.timer.Reset(step)
	}
}

// Stop ends the activity that Start began.
func (w *Watch) Stop() {
	if w == nil {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.running = false
	w.timer.Stop()
	if w.stalled {
		w.stalled = false
		w.dog.endStall()
	}
}

// advance is the timer's function.
func (w *Watch) advance() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.running || w.stalled { // the timer fired just before a Stop
		return
	}

	w.steps++
	w.stalled = w.steps >= stallSteps && w.dog.beginStall()
	if !w.stalled {
		w.timer.Reset(step)
	}
}
