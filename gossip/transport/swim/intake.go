package swim

import (
	"errors"
	"fmt"
	"io"
)

const (
	initialBuffer = 512             // size of a connection's first buffer
	maxMessage    = maxList + 2<<10 // one message and its envelope
	maxBuffered   = 4 * maxMessage  // bytes that all connections together may take
)

var errBuffered = errors.New("incoming membership messages exceed their memory limit, and this connection uses the most")

// A Reader buffers one incoming message of a connection. It allocates memory as bytes arrive,
// regardless of the length that the message claims.
type intake struct {
	c    *conn
	from io.Reader // c, or TLS around it
	b    []byte
	pos  int // bytes consumed
}

var _ byteReader = (*intake)(nil)

// next returns the next n bytes. They are valid until the next call.
func (in *intake) next(n int) ([]byte, error) {
	for len(in.b)-in.pos < n {
		if err := in.fill(); err != nil {
			if errors.Is(err, io.EOF) && len(in.b) > in.pos {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
	}
	in.pos += n
	return in.b[in.pos-n : in.pos], nil
}

// fill reads at least one more byte.
func (in *intake) fill() error {
	if len(in.b) == cap(in.b) {
		room := min(max(initialBuffer, len(in.b)), maxMessage-len(in.b))
		if room <= 0 {
			return fmt.Errorf("%w: longer than %d bytes", errMalformed, maxMessage)
		}
		if err := in.c.s.reserve(in.c, room); err != nil {
			return err
		}
		b := make([]byte, len(in.b), len(in.b)+room)
		copy(b, in.b)
		in.b = b
	}
	n, err := in.from.Read(in.b[len(in.b):cap(in.b)])
	in.b = in.b[:len(in.b)+n]
	if n > 0 {
		return nil
	}
	return err
}

// Read implements io.Reader.
func (in *intake) Read(b []byte) (int, error) {
	if in.pos == len(in.b) {
		if err := in.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(b, in.b[in.pos:])
	in.pos += n
	return n, nil
}

// ReadByte implements io.ByteReader.
func (in *intake) ReadByte() (byte, error) {
	b, err := in.next(1)
	if err != nil {
		return 0, err
	}
	return b[0], nil
}

// UnreadByte implements io.ByteScanner.
func (in *intake) UnreadByte() error {
	in.pos--
	return nil
}

// reserve accounts for n more bytes of an incoming message. If the total exceeds maxBuffered, the
// connection that holds the most is closed. That is safe because real member lists are short and
// arrive quickly.
func (s *sockets) reserve(c *conn, n int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.buffered += n
	s.buffered += n
	if s.buffered <= maxBuffered {
		return nil
	}
	largest := c
	for other := range s.conns {
		if other.buffered > largest.buffered {
			largest = other
		}
	}
	s.release(largest)
	if largest == c {
		return errBuffered
	}
	s.count.refuse(evictedConns, "swim: refused incoming traffic", "from", largest.RemoteAddr(), "err", errBuffered)
	_ = largest.Conn.Close()
	return nil
}

// release returns the bytes that c has reserved. The caller holds t.mu.
func (s *sockets) release(c *conn) {
	s.buffered -= c.buffered
	c.buffered = 0
}
