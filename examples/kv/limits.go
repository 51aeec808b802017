package main

import (
	"fmt"
	"sync/atomic"
	"time"
)

// Limits on the resources that clients can hold.
const (
	maxBytesInFlight = 256 << 20 // of values that are being received, written, or sent
	maxLists         = 256       // concurrent key listings

	maxHeaderBytes  = 64 << 10 // of a request without its body
	headerTimeout   = 5 * time.Second
	requestTimeout  = 30 * time.Second
	responseTimeout = time.Minute // counted from the end of the request header; not for watches or backups
	idleTimeout     = 2 * time.Minute

	maxDrainBytes = 64 << 20         // of a refused request's body that are read and discarded
	maxDrainTime  = 10 * time.Second // for doing so

	busyRetry = time.Second
)

// The error messages for exceeding those limits.
var (
	tooManyBytes = fmt.Sprintf("too much data in flight: values may total at most %d bytes at a time", maxBytesInFlight)
	tooManyLists = fmt.Sprintf("too many key listings: at most %d at a time", maxLists)
)

// semaphore is a weighted semaphore that fails instead of blocking.
type semaphore struct {
	limit int64
	used  atomic.Int64
}

// tryAcquire reports whether n more units fit within the limit. If so, the caller must release
// them.
func (s *semaphore) tryAcquire(n int64) bool {
	if s.used.Add(n) <= s.limit {
		return true
	}
	s.used.Add(-n)
	return false
}

func (s *semaphore) release(n int64) { s.used.Add(-n) }
