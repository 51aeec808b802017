package virtual

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// formatOnly is a transport that reports each member's format, but not its release.
type formatOnly struct{ transport.Transport }

func (f formatOnly) Members() ([]transport.Member, <-chan struct{}) {
	listed, changed := f.Transport.Members()
	var members []transport.Member
	for _, m := range listed {
		m.Format = uint8(message.Formats - 1)
		members = append(members, m)
	}
	return members, changed
}

func TestReleaseWithCustomTransport(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		wrap := func(c *gossip.Config) { c.Transport = formatOnly{c.Transport} }
		a, b := fixture.Start(t, net, "a", wrap), fixture.Start(t, net, "b", wrap)
		fixture.Must(t, b.SetTags(t.Context(), map[string]string{"role": "cache"}))
		fixture.Eventually(t, time.Minute, "a knows both releases, and the tags", func() bool {
			m := a.Members()
			return len(m) == 2 && m[0].Release == gossip.Release && m[1].Release == gossip.Release && m[1].Tags["role"] == "cache"
		})
	})
}
