package stream_test

import (
	"crypto/tls"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
)

// An open link ends within 30 seconds of a revocation, whichever end dialed it. The peer is stuck in
// Deliver, so it neither reads nor closes, and Timeout is too long to end the link.
func TestRevocationEndsLink(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"callback refuses", "callback hangs", "key removed"} {
		for _, dialer := range []string{"a", "b"} {
			t.Run(how+", dialed by "+dialer, func(t *testing.T) {
				t.Parallel()
				virtual(t, func(t *testing.T, w *testNet) {
					var revoked atomic.Bool
					release := make(chan struct{})
					defer close(release)
					set := func(c *stream.Config) {
						c.Timeout, c.Deliver = time.Hour, func([]byte) { <-release }
						if how == "key removed" {
							c.Key = []byte("0123456789abcdef")
							return
						}
						name := c.Name
						c.TLS = testCA.Config(name)
						c.TLS.VerifyConnection = func(tls.ConnectionState) error {
							if name == "b" || !revoked.Load() {
								return nil
							}
							if how == "callback hangs" {
								<-release
							}
							return errors.New("banned")
						}
					}
					a := w.start("a", func(c *stream.Config) {
						deliver := c.Deliver
						set(c)
						c.Deliver = deliver
					})
					b := w.start("b", set)
					if dialer == "b" {
						b.send("a", "hello")
						a.expect("hello")
					}
					a.send("b", "blocks its reader")
					time.Sleep(time.Minute) // virtual time
					b.send("a", "before")
					a.expect("before")
					if by := a.DialedBy("b"); by != dialer {
						t.Fatalf("the link was dialed by %q, want %q", by, dialer)
					}

					revoked.Store(true)
					if how == "key removed" {
						if err := a.SetKeys([][]byte{[]byte("fedcba9876543210")}); err != nil {
							t.Fatal(err)
						}
					}
					time.Sleep(29 * time.Second)
					if open, _ := a.Open(); open > 0 {
						t.Errorf("%d connections are open, want none", open)
					}
					b.send("a", "after")
					time.Sleep(time.Second)
					synctest.Wait()
					a.expectNothing()
				})
			})
		}
	}
}
