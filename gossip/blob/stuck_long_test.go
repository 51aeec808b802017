//go:build long || race

// CI runs these tests only with the race detector.

package blob_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

func TestHandoffMovesOnFromStuckStore(t *testing.T) {
	for name, stop := range map[string]func(*process, context.Context) error{
		"Node.Leave":   func(p *process, ctx context.Context) error { return p.node.Leave(ctx) },
		"Decommission": func(p *process, ctx context.Context) error { return p.node.Decommission(ctx) },
		"Store.Leave":  (*process).Leave,
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a := c.start("a")
				var refs []blob.Ref
				for i := range byte(20) {
					refs = append(refs, a.put(fmt.Sprint(i), owned(i, 100, "sick", "b"), 1))
				}
				b, sick := c.start("b"), c.start("sick")
				c.awaitStores()
				sick.hangDisk()
				fixture.Must(t, stop(a, within(t, 5*time.Second)))
				for _, ref := range refs {
					if !b.Has(ref) {
						t.Fatalf("the healthy store lacks %v", ref)
					}
				}
			})
		})
	}
}

// Without a deadline, a hung disk on either side costs a few timeouts, and not one for each blob.
func TestLeaveEndsDespiteHungDisk(t *testing.T) {
	for _, sick := range []string{"a", "b"} {
		inCluster(t, func(t *testing.T, c *cluster) {
			a := c.start("a")
			for i := range byte(60) {
				a.put(fmt.Sprint(i), content(i, 100), 1)
			}
			b := c.start("b")
			c.awaitStores()
			if sick == "a" {
				a.DelayReads(time.Hour)
			} else {
				b.hangDisk()
			}
			left := make(chan error)
			go func() { left <- a.node.Leave(t.Context()) }()
			fixture.Eventually(t, time.Minute, "a has left, with the hung disk of "+sick, func() bool { return b.stateOf("a") == transport.Left })
			wantError(t, "Leave", <-left, gossip.ErrNotHandedOver, blob.ErrLastCopy)
		})
	}
}
