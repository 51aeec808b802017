package swim

import (
	"errors"
	"io"
	"net"
	"sync"
)

// conn is a TCP connection that counts its bytes and is tracked in a connTable.
type conn struct {
	net.Conn
	s           *sockets
	seq         uint64 // arrival order; 0 for outgoing connections and links; guarded by table.mu
	buffered    int    // bytes reserved for an incoming membership message; guarded by table.mu
	peeked      []byte // read by peek, and not yet by Read
	once        sync.Once
	done        func() // called by Close; may be nil
	nonblocking nonblockingWrite
}

// track adds raw to the table. A non-nil done marks the connection as incoming. If there are too
// many of those, track closes the oldest. That one is almost certainly idle, because the others
// last only milliseconds or become links.
func (s *sockets) track(raw net.Conn, done func()) *conn {
	c := &conn{Conn: raw, s: s, done: done}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil { // too late for closeAll to see it
		_ = raw.Close()
	}
	if done != nil {
		s.seq++
		c.seq = s.seq
		s.evict()
	}
	s.conns[c] = struct{}{}
	return c
}

// evict makes room for one incoming connection. The caller holds t.mu.
func (s *sockets) evict() {
	incoming := 0
	var oldest *conn
	for c := range s.conns {
		if c.seq == 0 {
			continue
		}
		incoming++
		if oldest == nil || c.seq < oldest.seq {
			oldest = c
		}
	}
	if incoming >= s.maxConns {
		s.count.refuse(evictedConns, "swim: too many incoming connections: closing the oldest", "from", oldest.RemoteAddr())
		_ = oldest.Conn.Close()
		delete(s.conns, oldest)
	}
}

// peek returns the first byte without consuming it. It must be called before any read.
func (c *conn) peek() (byte, error) {
	var b [1]byte
	if _, err := io.ReadFull(c.Conn, b[:]); err != nil {
		return 0, err
	}
	c.s.count.add(tcpBytesIn, 1)
	c.peeked = b[:]
	return b[0], nil
}

// pin exempts an incoming connection from eviction.
func (c *conn) pin() {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.seq = 0
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	if n := copy(b, c.peeked); n > 0 {
		c.peeked = c.peeked[n:]
		return n, nil
	}
	n, err := c.Conn.Read(b)
	c.s.count.add(tcpBytesIn, n)
	return n, err
}

// CloseWrite shuts down the writing side of the connection.
func (c *conn) CloseWrite() error {
	if tcp, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return tcp.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.s.count.add(tcpBytesOut, n)
	return n, err
}

// Close implements net.Conn.
func (c *conn) Close() error {
	var err error
	c.once.Do(func() {
		err = c.Conn.Close()
		c.s.mu.Lock()
		delete(c.s.conns, c)
		c.s.release(c)
		c.s.mu.Unlock()
		if c.done != nil {
			c.done()
		}
	})
	return err
}
