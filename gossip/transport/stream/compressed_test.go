package stream_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
)

// countingConn counts the bytes written to a connection.
type countingConn struct {
	net.Conn
	wrote *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	c.wrote.Add(int64(len(b)))
	return c.Conn.Write(b)
}

// When only one end compresses, large messages arrive intact and in order with small ones, and take
// fewer bytes on the wire.
func TestCompressed(t *testing.T) {
	t.Parallel()
	for _, mode := range modes {
		t.Run(mode.name, func(t *testing.T) {
			w := newTestNet(t)
			var wrote atomic.Int64
			a := w.start("a", func(c *stream.Config) {
				mode.set(c)
				c.CompressAbove = 1000
				c.Dial = func(ctx context.Context, peer string) (net.Conn, error) {
					conn, err := w.dial(ctx, peer)
					return countingConn{conn, &wrote}, err
				}
			})
			b := w.start("b", mode.set)
			large := strings.Repeat("key and value ", 10_000)
			made := strings.Repeat("made when it is written ", 10_000)
			a.send("b", "small", large, "small")
			if err := a.SendFunc("b", len(made), func(b []byte) []byte { return append(b, made...) }); err != nil {
				t.Error(err)
			}
			a.send("b", large)
			b.expect("small", large, "small", made, large)
			b.send("a", large)
			a.expect(large)
			if n := wrote.Load(); n > int64(len(large))/4 {
				t.Errorf("wrote %d bytes for messages of %d, want far fewer", n, 2*len(large)+len(made))
			}
			size := uint64(2*len(large) + len(made) + 2*len("small"))
			testutil.Eventually(t, "a counts the uncompressed size", func() bool { // b may receive them before a counts them
				return a.Counters()["stream_bytes_out"] == size
			})
		})
	}
}
