package main

import (
	"fmt"
	"sync/atomic"
	"time"
)

// Limits of what clients may take of the daemon at a time.
const (
	maxBytesInFlight = 256 << 20 // bytes of values that are being received, written or sent
	maxLists         = 256       // lists of keys that are being sent

	maxHeaderBytes  = 64 << 10 // bytes of a request without its body
	headerTimeout   = 5 * time.Second
	requestTimeout  = 30 * time.Second
	responseTimeout = time.Minute // from the end of the header on; watches have none
	idleTimeout     = 2 * time.Minute

	maxDrainBytes = 64 << 20         // bytes of a refused request's body that are read and discarded
	maxDrainTime  = 10 * time.Second // how long that may take

	busyRetry = time.Second // after how long who was refused may try again
)

// What those are told for whom there is no room.
var (
	tooManyBytes = fmt.Sprintf("too much data in flight: values may total at most %d bytes at a time", maxBytesInFlight)
	tooManyLists = fmt.Sprintf("too many key listings: at most %d at a time", maxLists)
)

// semaphore is for what many clients take at a time, in bytes or pieces.
type semaphore struct {
	limit int64
	used  atomic.Int64
}

// tryAcquire says whether there is room for n more; then they must be given back.
func (s *semaphore) tryAcquire(n int64) bool {
	if s.used.Add(n) <= s.limit {
		return true
	}
	s.used.Add(-n)
	return false
}

func (s *semaphore) release(n int64) { s.used.Add(-n) }
