package swim

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/stats"
)

// conn is a TCP connection that counts its bytes and is tracked in a connTable.
type conn struct {
	net.Conn
	table       *connTable
	seq         uint64 // arrival order; 0 for outgoing connections, links, and calls; guarded by table.mu
	buffered    int    // bytes reserved for an incoming membership message; guarded by table.mu
	peeked      []byte // read by peek, and not yet by Read
	once        sync.Once
	done        func() // called by Close; may be nil
	nonblocking nonblockingWrite
}

// peek returns the first byte without consuming it. It must be called before any read.
func (c *conn) peek() (byte, error) {
	var b [1]byte
	if _, err := io.ReadFull(c.Conn, b[:]); err != nil {
		return 0, err
	}
	c.table.count.Add(stats.TCPBytesIn, 1)
	c.peeked = b[:]
	return b[0], nil
}

// pin exempts an incoming connection from eviction.
func (c *conn) pin() {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.table.exempt(c)
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	if n := copy(b, c.peeked); n > 0 {
		c.peeked = c.peeked[n:]
		return n, nil
	}
	n, err := c.Conn.Read(b)
	c.table.count.Add(stats.TCPBytesIn, n)
	return n, err
}

// CloseWrite shuts down the writing side of the connection.
func (c *conn) CloseWrite() error {
	if tcp, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return tcp.CloseWrite()
	}
	return errors.ErrUnsupported
}

// SetLinger is like that of [net.TCPConn].
func (c *conn) SetLinger(sec int) error {
	if tcp, ok := c.Conn.(interface{ SetLinger(sec int) error }); ok {
		return tcp.SetLinger(sec)
	}
	return errors.ErrUnsupported
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.table.count.Add(stats.TCPBytesOut, n)
	return n, err
}

// Close implements net.Conn.
func (c *conn) Close() error {
	var err error
	c.once.Do(func() {
		err = c.Conn.Close()
		c.table.mu.Lock()
		delete(c.table.open, c)
		c.table.exempt(c)
		c.table.release(c)
		c.table.mu.Unlock()
		if c.done != nil {
			c.done()
		}
	})
	return err
}

// reserve accounts for n more bytes of an incoming message on c.
func (c *conn) reserve(n int) error { return c.table.reserve(c, n) }

// maxBuffered limits the bytes that all connections together hold for incoming membership messages.
const maxBuffered = 4 * mlwire.MaxMessage

var errBuffered = errors.New("incoming membership messages exceed their memory limit, and this connection uses the most")

// connTable tracks all open TCP connections. It limits the number of incoming ones, and the memory
// that their messages use.
type connTable struct {
	maxConns int // incoming connections other than links and calls
	count    *stats.Counters

	mu       sync.Mutex
	open     map[*conn]struct{}
	seq      uint64 // of the latest incoming connection
	incoming int    // connections whose seq is not 0
	buffered int    // sum over all connections
	closed   bool
}

// track adds raw to the table. A non-nil done marks the connection as incoming. If there are too
// many of those, track closes the oldest. That one is almost certainly idle, because the others
// last only milliseconds or become links or calls.
func (t *connTable) track(raw net.Conn, done func()) *conn {
	c := &conn{Conn: raw, table: t, done: done}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed { // too late for closeAll to see it
		_ = raw.Close()
	}
	if done != nil {
		t.seq++
		c.seq = t.seq
		t.evict()
		t.incoming++
	}
	t.open[c] = struct{}{}
	return c
}

// evict makes room for one incoming connection. The caller holds t.mu.
func (t *connTable) evict() {
	if t.incoming < t.maxConns {
		return
	}
	var oldest *conn
	for c := range t.open {
		if c.seq != 0 && (oldest == nil || c.seq < oldest.seq) {
			oldest = c
		}
	}
	t.count.Reject(stats.EvictedConns, "swim: too many incoming connections: closing the oldest", "addr", fmt.Sprint(oldest.RemoteAddr()))
	_ = oldest.Conn.Close()
	delete(t.open, oldest)
	t.exempt(oldest)
}

// exempt stops counting c toward maxConns. The caller holds t.mu.
func (t *connTable) exempt(c *conn) {
	if c.seq != 0 {
		c.seq = 0
		t.incoming--
	}
}

// reserve accounts for n more bytes of an incoming message. If the total exceeds maxBuffered, the
// connection that holds the most is closed. That is safe because real member lists are short and
// arrive quickly.
func (t *connTable) reserve(c *conn, n int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	c.buffered += n
	t.buffered += n
	if t.buffered <= maxBuffered {
		return nil
	}
	largest := c
	for other := range t.open {
		if other.buffered > largest.buffered {
			largest = other
		}
	}
	t.release(largest)
	if largest == c {
		return errBuffered
	}
	t.count.Reject(stats.EvictedConns, "swim: refused incoming traffic", "addr", fmt.Sprint(largest.RemoteAddr()), "error", errBuffered)
	_ = largest.Conn.Close()
	return nil
}

// release returns the bytes that c has reserved. The caller holds t.mu.
func (t *connTable) release(c *conn) {
	t.buffered -= c.buffered
	c.buffered = 0
}

// closeAll closes all connections, including those that are tracked later.
func (t *connTable) closeAll() {
	t.mu.Lock()
	t.closed = true
	open := slices.Collect(maps.Keys(t.open))
	t.mu.Unlock()
	for _, c := range open {
		_ = c.Conn.Close() // its user gets an error, and calls c.Close
	}
}
