//go:build long

package network

import (
	"sync/atomic"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// A machine that crashes sends nothing more, so only the failure detector can end its calls.
func TestCallToSilentMember(t *testing.T) {
	t.Parallel()
	inEachMode(t, func(t *testing.T, mode fixture.Option) {
		var silent atomic.Bool
		a, _, l := startPair(t, mode, onSwim(t, func(c *swim.Config) {
			c.SuspicionMult = 6
			c.Cut = func(string, string, transport.Channel) bool { return silent.Load() }
			if c.Name == "b" {
				c.SuspicionMult = 100
			}
		}))
		near, _ := openCall(t, a, l)
		silent.Store(true)
		expectEnded(t, near, "declared failed")
	})
}
