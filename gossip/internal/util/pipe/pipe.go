// Package pipe provides an in-memory connection that behaves like a TCP connection.
//
// Unlike [net.Pipe], it has a buffer in each direction and can be half-closed. Protocols in which both
// ends write before they read, such as HTTP/2, need that buffer. It works in testing/synctest.
package pipe

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// bufferSize is the number of unread bytes at which a writer has to wait.
const bufferSize = 256 << 10

// A Conn is one end of a pipe. It is safe for concurrent use.
type Conn struct {
	mu   *sync.Mutex // shared by both ends; guards all fields
	cond *sync.Cond  // signals any change at either end
	peer *Conn

	unread      bytes.Buffer // written by peer
	transit     transit
	err         error // set once this end is closed or the pipe is broken
	writeClosed bool
	writing     bool // a Write is in progress, and others wait so that their bytes are not mixed
	read, write deadline
}

// A deadline is a time at which blocked calls are woken.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

func (d *deadline) hasPassed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

// New returns the two ends of a pipe.
func New() (a, b *Conn) {
	mu := new(sync.Mutex)
	cond := sync.NewCond(mu)
	a, b = &Conn{mu: mu, cond: cond}, &Conn{mu: mu, cond: cond}
	a.peer, b.peer = b, a
	return a, b
}

// Read implements [net.Conn].
func (c *Conn) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for ; ; c.cond.Wait() {
		switch {
		case c.err != nil:
			return 0, c.err
		case c.read.hasPassed():
			return 0, os.ErrDeadlineExceeded
		case c.readable() > 0 || len(b) == 0:
			c.cond.Broadcast()
			return c.unread.Read(b[:min(len(b), c.readable())])
		case c.peer.writeClosed && c.unread.Len() == 0:
			return 0, io.EOF
		}
	}
}

// Write implements [net.Conn].
func (c *Conn) Write(b []byte) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.writing && c.writeError() == nil {
		c.cond.Wait()
	}
	if err := c.writeError(); err != nil {
		return 0, err
	}
	c.writing = true
	for err == nil {
		part := min(len(b)-n, c.peer.room())
		c.peer.accept(b[n : n+part])
		n += part
		if n == len(b) {
			break
		}
		if part > 0 {
			c.cond.Broadcast()
			continue // a path may have taken the bytes, and made room
		}
		c.cond.Wait()
		err = c.writeError()
	}
	c.writing = false
	c.cond.Broadcast()
	return n, err
}

func (c *Conn) writeError() error {
	switch {
	case c.err != nil:
		return c.err
	case c.write.hasPassed():
		return os.ErrDeadlineExceeded
	case c.writeClosed || c.peer.err != nil:
		return io.ErrClosedPipe
	}
	return nil
}

// CloseWrite makes the other end read [io.EOF] after the bytes written so far.
func (c *Conn) CloseWrite() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeClosed = true
	c.cond.Broadcast()
	return c.err
}

// Close implements [net.Conn]. The other end can still read the bytes written so far.
func (c *Conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeClosed = true
	c.fail(net.ErrClosed)
	return nil
}

// Break makes all reads and writes at both ends fail with err, and discards the unread bytes.
func (c *Conn) Break(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fail(err)
	c.peer.fail(err)
}

func (c *Conn) fail(err error) {
	if c.err == nil {
		c.err, c.unread = err, bytes.Buffer{}
		c.transit.stopTimer()
		c.transit = transit{}
		c.set(&c.read, time.Time{})
		c.set(&c.write, time.Time{})
	}
}

// SetDeadline implements [net.Conn].
func (c *Conn) SetDeadline(t time.Time) error { return c.setDeadlines(t, &c.read, &c.write) }

// SetReadDeadline implements [net.Conn].
func (c *Conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(t, &c.read) }

// SetWriteDeadline implements [net.Conn].
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, &c.write) }

func (c *Conn) setDeadlines(t time.Time, deadlines ...*deadline) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.err
	}
	for _, d := range deadlines {
		c.set(d, t)
	}
	return nil
}

// set changes a deadline, and wakes the blocked calls. c.mu is held.
func (c *Conn) set(d *deadline, t time.Time) {
	if d.timer != nil {
		d.timer.Stop()
	}
	*d = deadline{at: t}
	if wait := time.Until(t); !t.IsZero() && wait > 0 {
		d.timer = time.AfterFunc(wait, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.cond.Broadcast()
		})
	}
	c.cond.Broadcast()
}

// LocalAddr implements [net.Conn].
func (c *Conn) LocalAddr() net.Addr { return addr{} }

// RemoteAddr implements [net.Conn].
func (c *Conn) RemoteAddr() net.Addr { return addr{} }

type addr struct{}

func (addr) Network() string { return "pipe" }
func (addr) String() string  { return "pipe" }
