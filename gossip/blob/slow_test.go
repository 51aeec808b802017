package blob_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// slowDown gives all paths a round-trip time, and limits one node to 200 kbit/s.
func (c *cluster) slowDown(name string, roundTrip time.Duration) {
	c.awaitStores()
	c.net.SetFaults(memnet.Faults{MinDelay: roundTrip / 2, Calls: true})
	c.net.SetBandwidth(name, 200_000)
}

// Each transfer needs over a minute to drain its send buffer.
func TestTransfersShareNarrowLine(t *testing.T) {
	for name, silent := range map[string][]string{"dialed": nil, "inline": {"a"}} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				const blobs = 8
				c.options = []fixture.Option{fixture.Calls{Silent: silent}.Use}
				a := c.start("a")
				for i := range byte(blobs) {
					a.put(fmt.Sprint(i), content(i, 600_000), 1)
				}
				b := c.start("b")
				c.slowDown("b", 300*time.Millisecond)
				fixture.Must(t, a.Leave(within(t, 200*time.Second))) // the content alone takes 192 seconds
				if got := b.Status().Blobs; got != blobs {
					t.Errorf("the other store has %d blobs, want %d", got, blobs)
				}
			})
		})
	}
}
