package pipe

import (
	"errors"
	"io"
	"net"
	"testing"

	"golang.org/x/net/nettest"
)

func TestConn(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		a, b := New()
		return a, b, func() { _, _ = a.Close(), b.Close() }, nil
	})
}

// Both ends can write before either reads, and the bytes outlive a close but not a break.
func TestEndings(t *testing.T) {
	broken := errors.New("broken")
	for _, tt := range []struct {
		name     string
		end      func(*Conn)
		want     string
		readErr  error
		writeErr error
	}{
		{"CloseWrite", func(c *Conn) { _ = c.CloseWrite() }, "ping", nil, nil},
		{"Close", func(c *Conn) { _ = c.Close() }, "ping", nil, io.ErrClosedPipe},
		{"Break", func(c *Conn) { c.Break(broken) }, "", broken, broken},
	} {
		a, b := New()
		for _, c := range []*Conn{a, b} {
			if _, err := io.WriteString(c, "ping"); err != nil {
				t.Fatal(err)
			}
		}
		tt.end(a)
		if got, err := io.ReadAll(b); string(got) != tt.want || !errors.Is(err, tt.readErr) {
			t.Errorf("after %s, the other end reads %q, %v; want %q, %v", tt.name, got, err, tt.want, tt.readErr)
		}
		if _, err := io.WriteString(b, "pong"); !errors.Is(err, tt.writeErr) {
			t.Errorf("after %s, a write at the other end returns %v, want %v", tt.name, err, tt.writeErr)
		}
	}
}
