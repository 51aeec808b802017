package stream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// After the handshake, a call carries the program's bytes without frames, inside TLS if the connection
// has it. As on a link, the end of a direction is TCP's FIN. A call that ends in any other way resets
// the connection, so that the peer gets an error. The socket is set to do that from the start, which
// also covers the death of the process. As on any TCP connection, a reset is reported only once: if a
// write receives it, a later read can return io.EOF.

const (
	// callReadBuffer is small, because there can be many calls, and programs bring their own buffers.
	callReadBuffer = 512

	// A closed call discards at most maxDiscard bytes. It checks every drainInterval whether its own bytes
	// have arrived. If the system cannot tell, it waits for drainGrace, as net/http does.
	maxDiscard    = 256 << 10
	drainInterval = 50 * time.Millisecond
	drainGrace    = 500 * time.Millisecond

	// A peer may have closed a call before it failed or was replaced. The only way to tell is to read the
	// remaining bytes, for at most salvageTimeout and up to maxSalvage, about the size of a socket's buffer.
	salvageTimeout = 250 * time.Millisecond
	maxSalvage     = 8 << 20
)

// The reasons for which a call ends, other than those of the network and of Links.verify.
var (
	errCallClosed = fmt.Errorf("%w", net.ErrClosed) // by the program; distinct from a socket's error
	errCallCut    = errors.New("the connection was cut by fault injection")
	errCallLimit  = errors.New("the call has reached the limit of 64 GiB for one encryption key")
	errCallLease  = errors.New("the peer's credentials could not be verified in time")
)

// peerGoneError is the reason that was passed to Links.EndCalls.
type peerGoneError struct{ error }

func (e peerGoneError) Unwrap() error { return e.error }

// A call is the net.Conn at one end of a call. It is safe for concurrent use.
type call struct {
	links    *Links
	peer     string
	instance instance // of the peer

	ctx context.Context         // done once the call has ended
	end context.CancelCauseFunc // only the first cause is kept

	// These are set by start.
	conn *conn
	out  io.Writer // conn or its tunnel

	written   atomic.Uint64
	closed    atomic.Bool   // Close was called; ctx may end later, or have ended for another reason
	deadlines sync.Mutex    // held to set a deadline; once the call has ended, only finish sets one
	reading   chan struct{} // capacity 1; a lock for conn.in and rest, which finish holds across a timeout
	settled   chan struct{} // closed once rest is set, if the peer is gone
	rest      *bytes.Reader // the unread bytes of a call that a peer closed before it was gone, or nil
}

// newCall registers a call, on which start must be called. It also returns the channel that limits the
// dials to the peer. If l is closed, it returns nil.
func (l *Links) newCall(peer string, process instance) (*call, chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, nil
	}
	l.wg.Add(1) // until finish
	c := &call{links: l, peer: peer, instance: process, reading: make(chan struct{}, 1), settled: make(chan struct{})}
	c.ctx, c.end = context.WithCancelCause(l.ctx)
	return c, l.calls.add(c)
}

// start hands the call its connection. If the call has already ended, conn may be nil, and start returns
// the cause.
func (c *call) start(conn *conn) error {
	if c.ctx.Err() != nil {
		c.release(conn)
		return c.cause()
	}
	c.conn, c.out = conn, conn.Conn
	if conn.tunnel != nil {
		conn.tunnel.writeThrough()
		c.out = conn.tunnel
	}
	c.setLinger(0)
	c.links.wg.Go(func() {
		revoke := func(reason error) { c.end(fmt.Errorf("the peer's credentials are no longer accepted: %w", reason)) }
		c.links.guard(c.ctx, conn, revoke, func() { c.end(errCallLease) })
	})
	context.AfterFunc(c.ctx, c.finish)
	return nil
}

// finish interrupts the reads and writes of a call that has ended, and closes its connection.
func (c *call) finish() {
	defer c.release(c.conn)
	c.deadlines.Lock()
	_ = c.conn.SetDeadline(time.Unix(1, 0))
	c.deadlines.Unlock()
	c.reading <- struct{}{}
	defer func() { <-c.reading }()
	defer close(c.settled)
	switch cause := c.cause(); {
	case errors.Is(cause, errCallClosed):
		c.drain()
	case errors.As(cause, new(peerGoneError)):
		_ = c.conn.SetReadDeadline(time.Now().Add(salvageTimeout))
		if b, err := io.ReadAll(io.LimitReader(c.conn.in, maxSalvage)); err == nil && len(b) < maxSalvage {
			c.rest = bytes.NewReader(b)
		}
	}
}

// drain discards the input of a closed call until the peer has received the output, or closes too. A
// closed socket answers input with a TCP reset, which fails the peer's writes but destroys undelivered output.
func (c *call) drain() {
	in := io.LimitReader(c.conn.Conn, maxDiscard)
	var left int32 // the unacknowledged bytes
	for advanced := time.Now(); time.Since(advanced) < c.conn.timeout; {
		_ = c.conn.SetReadDeadline(time.Now().Add(drainInterval))
		if _, err := io.Copy(io.Discard, in); !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		n, known := unacknowledged(c.conn.Conn)
		switch {
		case known && n == 0, !known && time.Since(advanced) >= drainGrace:
			return
		case known && n != left:
			left = n
			advanced = time.Now()
		}
	}
}

// release undoes newCall, and closes conn unless it is nil.
func (c *call) release(conn *conn) {
	if conn != nil {
		c.links.untrack(conn.Conn)
	}
	c.links.calls.remove(c)
	c.links.wg.Done()
}

// cause returns the reason that the call has ended.
func (c *call) cause() error {
	cause := context.Cause(c.ctx)
	if errors.Is(cause, context.Canceled) && c.links.ctx.Err() != nil {
		return transport.ErrClosed
	}
	return cause
}

// isOpen reports whether the call has neither ended nor begun to close.
func (c *call) isOpen() bool { return c.ctx.Err() == nil && !c.closed.Load() }

// ended returns the error for an operation on a call that is not open.
func (c *call) ended(op string) error {
	cause := c.cause()
	if cause == nil {
		cause = errCallClosed
	}
	return &net.OpError{Op: op, Net: "call", Addr: c.RemoteAddr(), Err: cause}
}

// setLinger sets whether closing the socket resets the connection (0) or delivers its data (-1).
func (c *call) setLinger(sec int) {
	if tcp, ok := c.conn.Conn.(interface{ SetLinger(sec int) error }); ok {
		_ = tcp.SetLinger(sec) // fails only if the connection has ended
	}
}

// Read implements net.Conn.
func (c *call) Read(b []byte) (int, error) {
	select {
	case c.reading <- struct{}{}:
	case <-c.ctx.Done():
		return c.readRest(b)
	}
	var n int
	var err error
	if c.ctx.Err() == nil {
		n, err = c.conn.in.Read(b)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, os.ErrDeadlineExceeded) {
			c.end(err) // a socket reports a reset only once, and io.EOF from then on
		}
	}
	<-c.reading
	switch {
	case c.isOpen():
		return n, err
	case n > 0:
		return n, nil
	}
	return c.readRest(b)
}

// readRest reads from a call that is not open.
func (c *call) readRest(b []byte) (int, error) {
	if c.closed.Load() || !errors.As(c.cause(), new(peerGoneError)) {
		return 0, c.ended("read")
	}
	<-c.settled
	c.reading <- struct{}{}
	defer func() { <-c.reading }()
	if c.closed.Load() || c.rest == nil {
		return 0, c.ended("read")
	}
	return c.rest.Read(b)
}

// Write implements net.Conn.
func (c *call) Write(b []byte) (int, error) {
	switch isCut := c.links.cfg.IsCut; {
	case c.ctx.Err() != nil:
	case isCut != nil && isCut(c.peer):
		c.end(errCallCut)
	case c.conn.tunnel != nil && c.written.Add(uint64(len(b))) > c.links.rekeyAfter:
		c.end(errCallLimit)
	default:
		n, err := c.out.Write(b)
		if err != nil && !c.isOpen() {
			err = c.ended("write")
		}
		return n, err
	}
	return 0, c.ended("write")
}

// CloseWrite makes the peer read io.EOF after the bytes written so far.
func (c *call) CloseWrite() error {
	half, ok := c.conn.Conn.(interface{ CloseWrite() error })
	switch {
	case c.ctx.Err() != nil:
		return c.ended("close")
	case !ok:
		return errors.ErrUnsupported
	}
	c.setLinger(-1)
	return half.CloseWrite()
}

// Close implements net.Conn. It does not wait for the peer.
func (c *call) Close() error {
	c.closed.Store(true) // first, so that a pending Read does not report the peer's reaction as io.EOF
	err := c.CloseWrite()
	c.end(errCallClosed)
	if errors.Is(err, errors.ErrUnsupported) {
		return c.conn.Close() // the only way to tell the peer
	}
	return nil
}

// LocalAddr implements net.Conn.
func (c *call) LocalAddr() net.Addr { return c.conn.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *call) RemoteAddr() net.Addr { return c.conn.RemoteAddr() }

// SetDeadline implements net.Conn.
func (c *call) SetDeadline(t time.Time) error { return c.setDeadline(net.Conn.SetDeadline, t) }

// SetReadDeadline implements net.Conn.
func (c *call) SetReadDeadline(t time.Time) error { return c.setDeadline(net.Conn.SetReadDeadline, t) }

// SetWriteDeadline implements net.Conn.
func (c *call) SetWriteDeadline(t time.Time) error {
	return c.setDeadline(net.Conn.SetWriteDeadline, t)
}

// setDeadline does nothing once the call has ended. The next read or write reports the cause.
func (c *call) setDeadline(set func(net.Conn, time.Time) error, t time.Time) error {
	c.deadlines.Lock()
	defer c.deadlines.Unlock()
	if c.ctx.Err() != nil {
		return nil
	}
	return set(c.conn.Conn, t)
}
