//go:build unix

package swim

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/stats"
)

// nonblockingWrite is the state of a WriteNow call. A conn reuses it to avoid an allocation per
// write.
type nonblockingWrite struct {
	raw  syscall.RawConn
	call func(fd uintptr) bool // the write method, bound once
	b    []byte
	n    int
	err  error
}

// SyscallConn implements syscall.Conn.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	if s, ok := c.Conn.(syscall.Conn); ok {
		return s.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// WriteNow implements stream.NowWriter. Like Write, it is called by one goroutine at a time.
func (c *conn) WriteNow(b []byte) (int, error) {
	w := &c.nonblocking
	if w.raw == nil && !w.init(c) {
		return 0, nil
	}
	w.b = b
	w.n = 0
	w.err = nil
	err := w.raw.Write(w.call)
	if err == nil {
		err = w.err
	}
	w.b = nil
	c.table.count.Add(stats.TCPBytesOut, w.n)
	return w.n, err
}

// init prepares to write to c, and reports whether c supports nonblocking writes.
func (w *nonblockingWrite) init(c syscall.Conn) bool {
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	w.raw, w.call = raw, w.write
	return true
}

// write writes to the descriptor, which the runtime has made nonblocking. It always returns true,
// so that the runtime does not wait and call it again.
func (w *nonblockingWrite) write(fd uintptr) bool {
	switch n, err := syscall.Write(int(fd), w.b); {
	case err == nil:
		w.n = n
	case !errors.Is(err, syscall.EAGAIN) && !errors.Is(err, syscall.EINTR):
		w.err = fmt.Errorf("swim: write: %w", err)
	}
	return true
}
