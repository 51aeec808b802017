//go:build long

package virtual

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// Four nodes write as fast as they may on a network that carries far less. No node falls far
// behind, and all get the same rate.
func TestOverloadIsBoundedAndFair(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, flow := range []gossip.FlowControl{gossip.FlowQuota, gossip.FlowAIMD} {
		t.Run(flow.String(), func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) { testOverload(t, flow) })
		})
	}
}
