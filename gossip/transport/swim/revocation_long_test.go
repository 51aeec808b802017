//go:build long

package swim_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// Sessions are renewed without loss, and old ones are forgotten, including those of a departed peer.
func TestSessionsAreRenewed(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		quiet := func(c *swim.Config) {
			setProbeInterval(c, 10*time.Minute)
			c.PushPullInterval, c.GossipInterval, c.RedialInterval = 24*time.Hour, time.Minute, time.Hour
			c.JoinMax, c.TCPTimeout = time.Hour, time.Minute
		}
		a := nw.watch("a", testCA.Config("a"), nil, quiet)
		b := nw.watch("b", testCA.Config("b"), a, quiet)
		for range 5 {
			time.Sleep(40 * time.Minute)
			exchangeAll(t, map[string]*watched{"a": a, "b": b}, "", transport.Datagram)
		}
		if n := rejections(a.testNode) + rejections(b.testNode); n > 0 {
			t.Errorf("%d packets were rejected, want none", n)
		}
		kill(b)
		time.Sleep(2*time.Hour + time.Minute)
		if n := a.parts.Sessions.Len(); n > 0 {
			t.Errorf("%d sessions remain, want none", n)
		}
	})
}
