package main

import (
	"runtime/debug"
	"sync"
	"time"
)

const (
	minReleaseDelay    = 200 * time.Millisecond
	releaseDelayFactor = 20
)

// memoryReleaser gives memory back when watches are gone. What they sent is garbage, which Go
// would else let grow to the size of all that the daemon holds before it looks for it. The
// zero value is ready.
type memoryReleaser struct {
	mu           sync.Mutex
	pending      bool
	lastDuration time.Duration // the last time
}

// schedule gives memory back a little later.
func (r *memoryReleaser) schedule() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.pending {
		r.pending = true
		time.AfterFunc(max(minReleaseDelay, releaseDelayFactor*r.lastDuration), r.run)
	}
}

func (r *memoryReleaser) run() {
	r.mu.Lock()
	r.pending = false // whoever goes from here on may come too late for this time
	r.mu.Unlock()
	begin := time.Now()
	debug.FreeOSMemory()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastDuration = time.Since(begin)
}
