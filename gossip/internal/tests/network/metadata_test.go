package network

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// The largest Config.Metadata fits in an update with the longest name, an incarnation, and a signature.
func TestLargestMetadata(t *testing.T) {
	fixture.ListenBare(t, strings.Repeat("n", engine.MaxName), fixture.Signed, func(c *gossip.Config) {
		c.MaxUpdate, c.Metadata = 64<<10, make([]byte, 64<<10-512)
	})
}
