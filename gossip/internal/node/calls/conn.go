package calls

import (
	"errors"
	"net"
)

// addr is the address of one end of a call, which is the name of a member.
type addr string

func (addr) Network() string  { return "scuttlebutt" }
func (a addr) String() string { return string(a) }

// A conn is a stream that is tracked by a Table. Closing the Table closes it.
type conn struct {
	net.Conn
	table  *Table
	member string
	count  *int // the field of table that counts c, if any; guarded by table.mu
}

// countIn moves c from its current counter to count, unless c is closed. The caller holds table.mu.
func (c *conn) countIn(count *int) {
	if _, open := c.table.conns[c]; !open {
		return
	}
	if c.count != nil {
		*c.count--
	}
	c.count = count
	if count != nil {
		*count++
	}
}

func (c *conn) Close() error {
	c.table.mu.Lock()
	c.countIn(nil)
	delete(c.table.conns, c)
	c.table.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite makes the other end read io.EOF after the bytes written so far.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

func (c *conn) LocalAddr() net.Addr  { return addr(c.table.cfg.Name) }
func (c *conn) RemoteAddr() net.Addr { return addr(c.member) }
