package stream_test

import (
	"context"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/stream"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// TCP's keepalives replace an idle link whose packets are lost, whether the end that keeps the link
// has dialed or accepted it.
func TestKeepAlivesFindDeadLink(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	for _, mode := range modes {
		for _, keeper := range []string{"dialer", "acceptor"} {
			t.Run(mode.name+"/"+keeper, func(t *testing.T) {
				t.Parallel()
				w := newTestNet(t)
				dialed := make(chan *net.TCPConn, 1)
				set := func(c *stream.Config) {
					mode.set(c)
					c.Timeout = time.Second
					c.Dial = func(ctx context.Context, peer string) (net.Conn, error) {
						conn, err := w.dial(ctx, peer)
						if err == nil {
							select {
							case <-dialed:
							default:
							}
							dialed <- conn.(*net.TCPConn)
						}
						return conn, err
					}
				}
				near, far := w.start("dialer", set), w.start("acceptor", set)
				near.reach(far, "hello")
				if keeper == "acceptor" {
					near, far = far, near
				}
				near.Keep([]string{far.name})
				testutil.Eventually(t, "the link rests", func() bool { return near.ProbesWithTCP(far.name) })

				before := near.Links.Links(nil)
				dropIncoming(t, <-dialed)
				start := time.Now()
				testutil.Eventually(t, "the link is replaced", func() bool {
					after := near.Links.Links(nil)
					return len(after) == 1 && after[0].Life != before[0].Life
				})
				if took := time.Since(start); took > 12*time.Second {
					t.Errorf("the link was replaced after %v, want about 3s, and before the other end probes", took)
				}
			})
		}
	}
}

// dropIncoming makes the system discard the packets that arrive for c, so that it neither answers
// probes nor sees answers to its own.
func dropIncoming(t *testing.T, c *net.TCPConn) {
	t.Helper()
	raw, err := c.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	err = raw.Control(func(fd uintptr) {
		// No packet has the highest TTL. Unlike a socket filter, this needs no privileges.
		if err := syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_MINTTL, 255); err != nil {
			t.Error(err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}
