package server

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// writeRetryInterval is how often a blocked write checks for room in the socket's buffer.
const writeRetryInterval = 2 * time.Second

// retryingConn is a connection whose writes proceed at the pace of its reader.
//
// Linux queues megabytes for a socket, and wakes a blocked writer only when a third of them have
// drained. A write to a slow client would thus miss its deadline although the client keeps reading.
// But a new attempt succeeds as soon as there is any room. A smaller queue would also show the
// progress, but would cut off clients that pause with little data pending.
type retryingConn struct {
	net.Conn

	mu       sync.Mutex
	deadline time.Time // the caller's deadline for writes; zero if there is none
	retryAt  time.Time // the end of the latest attempt
}

// Write implements net.Conn.
func (c *retryingConn) Write(p []byte) (int, error) {
	written := 0
	for {
		isLate := c.beginAttempt()
		n, err := c.Conn.Write(p[written:])
		written += n
		if isLate || !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
	}
}

// beginAttempt limits the next write, and reports whether the caller's deadline has passed.
func (c *retryingConn) beginAttempt() (isLate bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.retryAt = now.Add(writeRetryInterval)
	_ = c.applyDeadline() // fails only if the connection is closed, which the write reports
	return !c.deadline.IsZero() && !now.Before(c.deadline)
}

// applyDeadline passes on the earlier of the two deadlines. The caller holds c.mu.
func (c *retryingConn) applyDeadline() error {
	if c.deadline.IsZero() || c.retryAt.Before(c.deadline) {
		return c.Conn.SetWriteDeadline(c.retryAt)
	}
	return c.Conn.SetWriteDeadline(c.deadline)
}

// SetWriteDeadline implements net.Conn.
func (c *retryingConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return c.applyDeadline()
}

// SetDeadline implements net.Conn.
func (c *retryingConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}
