package server

import (
	"errors"
	"io"
)

// The last part of maxBytesInFlight is kept for small requests, so that large transfers cannot
// block them. It has room for one on every connection.
const (
	smallBytes    = 4 << 10
	reservedBytes = maxConns * smallBytes
)

var errTooManyBytes = errors.New(tooManyBytes)

// A claim is one request's share of the bytes in flight.
type claim struct {
	budget *semaphore
	bytes  int64
}

// grow adds n bytes to the claim, and reports whether they fit.
func (c *claim) grow(n int) bool {
	var spare int64
	if c.bytes+int64(n) > smallBytes {
		spare = reservedBytes
	}
	if !c.budget.tryAcquireLeaving(int64(n), spare) {
		return false
	}
	c.bytes += int64(n)
	return true
}

func (c *claim) release() { c.budget.release(c.bytes) }

// claimingReader claims the bytes of a body as they arrive, so a paused upload holds only as much
// as it has sent. Once they don't fit, every read fails with errTooManyBytes.
type claimingReader struct {
	body    io.Reader
	claim   *claim
	weight  int // bytes to claim for each byte read
	refused bool
}

func (r *claimingReader) Read(p []byte) (int, error) {
	if r.refused {
		return 0, errTooManyBytes
	}
	// A read of a chunked body may block until p is full, and its bytes are unclaimed until then.
	n, err := r.body.Read(p[:min(len(p), progressBytes)])
	if n > 0 && !r.claim.grow(n*r.weight) {
		r.refused = true
		return 0, errTooManyBytes
	}
	return n, err
}
