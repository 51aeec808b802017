//go:build long

package network

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// A node that was cut off and replaced under the same name stops when it reconnects. The others
// receive what it wrote while alone, except for keys that they have overwritten or deleted since.
func TestReplacedNodeEnds(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) { testReplaced(t, func(*swim.Config) {}) })
	t.Run("certificates", func(t *testing.T) {
		ca := gossiptest.NewAuthority()
		testReplaced(t, func(c *swim.Config) { c.TLS = ca.Config(c.Name) }) // a new certificate for each process
	})
	t.Run("shared certificate", func(t *testing.T) {
		testReplaced(t, func(c *swim.Config) { c.TLS, c.TLSSharedName = sharedTLS, sharedName })
	})
}
