package network

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// The largest Config.Metadata fits in an update with the longest name, an incarnation, and a signature.
func TestLargestMetadata(t *testing.T) {
	fixture.ListenBare(t, strings.Repeat("n", message.MaxName), fixture.Signed, func(c *gossip.Config) {
		c.MaxUpdate, c.Metadata = 64<<10, make([]byte, 64<<10-512)
	})
}
