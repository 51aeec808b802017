package main

import (
	"fmt"
	"sync/atomic"
	"time"
)

// Limits of what clients may take of the daemon at a time.
const (
	maxBodies = 256 << 20 // bytes of values that are being received, written or sent
	maxLists  = 256       // lists of keys that are being sent

	maxHeader   = 64 << 10 // bytes of a request without its body
	headerWait  = 5 * time.Second
	requestWait = 30 * time.Second
	answerWait  = time.Minute // from the end of the header on; watches have none
	idleWait    = 2 * time.Minute

	maxDrain  = 64 << 20         // bytes of a refused request's body that are read and discarded
	drainWait = 10 * time.Second // how long that may take

	busyRetry = time.Second // after how long who was refused may try again
)

// What those are told for whom there is no room.
var (
	manyBodies = fmt.Sprintf("too much data in flight: values may total at most %d bytes at a time", maxBodies)
	manyLists  = fmt.Sprintf("too many key listings: at most %d at a time", maxLists)
)

// room is for what many clients take at a time, in bytes or pieces.
type room struct {
	most  int64
	taken atomic.Int64
}

// take says whether there is room for n more; then they must be given back.
func (r *room) take(n int64) bool {
	if r.taken.Add(n) <= r.most {
		return true
	}
	r.taken.Add(-n)
	return false
}

func (r *room) give(n int64) { r.taken.Add(-n) }
