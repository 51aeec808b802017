//go:build long

package virtual

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A meteredConn counts the bytes that are written to it.
type meteredConn struct {
	net.Conn
	written atomic.Uint64
}

func (c *meteredConn) Write(b []byte) (int, error) {
	c.written.Add(uint64(len(b)))
	return c.Conn.Write(b)
}

// Values that expire all over a log make each audit list most of it, so audits must rest.
func TestIdleCacheIsQuiet(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "abc")
		follower := newHoldCluster(t, "f").nodes["f"]

		ctx, cancel := context.WithCancel(t.Context())
		near, far := net.Pipe()
		stream := &meteredConn{Conn: near}
		errs := make(chan error, 2)
		go func() { errs <- c.nodes["a"].Sync(ctx, stream, feedConfig) }()
		go func() { errs <- follower.Sync(ctx, far, followConfig) }()
		defer awaitCanceled(t, errs)
		defer cancel()

		for i := range 100_000 {
			ttl := time.Duration(1+i*1009%3600) * time.Second
			fixture.Must(t, c.nodes["a"].Map.SetTTL(ctx, fmt.Sprint(i), "value", ttl))
		}
		time.Sleep(3 * time.Minute)

		sentBefore := c.net.Counters().SentBytes
		stream.written.Store(0)
		time.Sleep(10 * time.Minute)
		if sent := c.net.Counters().SentBytes - sentBefore; sent > 8e6 {
			t.Errorf("the members sent %d bytes, want at most 8 MB", sent)
		}
		if sent := stream.written.Load(); sent > 2e6 {
			t.Errorf("the follower received %d bytes, want at most 2 MB", sent)
		}
	})
}
