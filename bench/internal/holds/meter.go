package holds

import (
	"runtime"
	"sync"
	"time"
)

// A meter records the longest holds of a node's locks.
type meter struct {
	now func() time.Duration // a clock of the calling thread

	// order excludes writes and gossip. write also excludes reads. read is a hold by a reader, which
	// excludes writes and gossip.
	order, write, read lockMeter

	mu      sync.Mutex
	longest result
}

// A result holds the longest times for which a call made others wait.
type result struct {
	writes time.Duration // the longest hold of any lock
	reads  time.Duration // the longest hold that also excluded readers
}

// A lockMeter times the holds of one lock.
type lockMeter struct {
	turn  sync.Mutex // makes readers take turns, so that a release belongs to the last acquisition
	start time.Duration
}

// observe returns the function that the holder of l calls after acquiring it and before releasing it.
func (m *meter) observe(l *lockMeter) func(held bool) {
	return func(held bool) {
		if held {
			l.turn.Lock()
			runtime.LockOSThread()
			l.start = m.now()
			return
		}
		hold := m.now() - l.start
		runtime.UnlockOSThread()
		l.turn.Unlock()

		m.mu.Lock()
		defer m.mu.Unlock()
		m.longest.writes = max(m.longest.writes, hold)
		if l == &m.write {
			m.longest.reads = max(m.longest.reads, hold)
		}
	}
}

// take returns the longest holds that have ended since the last call.
func (m *meter) take() result {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.longest
	m.longest = result{}
	return r
}
