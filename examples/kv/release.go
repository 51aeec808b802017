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

// memoryReleaser returns memory to the operating system after watches end. Their events are
// garbage, which the runtime would otherwise let grow to the size of the live heap before
// collecting it. The zero value is ready to use.
type memoryReleaser struct {
	mu           sync.Mutex
	pending      bool
	lastDuration time.Duration // of the previous run
}

// schedule arranges for a run, unless one is pending. The delay is a multiple of the previous run's
// duration, which bounds the share of processor time that runs take.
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
	r.pending = false // this run may miss the garbage of a watch that ends from now on
	r.mu.Unlock()
	begin := time.Now()
	debug.FreeOSMemory()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastDuration = time.Since(begin)
}
