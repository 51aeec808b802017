//go:build long || race

package blob_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

var handoffCalls = map[string]func(*process, context.Context) error{
	"Node.Leave":   func(p *process, ctx context.Context) error { return p.node.Leave(ctx) },
	"HandOff":      func(p *process, ctx context.Context) error { return p.node.HandOff(ctx) },
	"Decommission": func(p *process, ctx context.Context) error { return p.node.Decommission(ctx) },
	"Store.Leave":  (*process).Leave,
}

// The receiver keeps giving up on a sender whose disk stalls.
func TestHandoffWaitsForOwnDisk(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		data := content(1, 100)
		a.put("x", data, 1)
		c.start("b")
		c.awaitStores()
		a.StallReadsUntil(time.Now().Add(50 * time.Second))
		fixture.Must(t, a.node.Leave(within(t, time.Minute)))
		c.wantHolders(data, "a", "b")
	})
}

func TestTransferMayUseWholeDeadline(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		data := content(1, 975_000)
		a.put("x", data, 1)
		c.options = []fixture.Option{fixture.Calls{PerByte: 20 * time.Microsecond}.Use} // 19.5 seconds
		c.start("b")
		c.awaitStores()
		fixture.Must(t, a.node.Leave(within(t, 20*time.Second)))
		c.wantHolders(data, "a", "b")
	})
}

// A blob that uses up the deadline costs the node neither its keys, its retirement, nor its announcement.
func TestStuckBlobUsesDeadline(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		a.put("x", content(1, 100), 1)
		b := c.start("b")
		c.awaitStores()
		b.hangDisk()
		var err error
		wantFaster(t, "Leave", 61*time.Second, func() { err = a.node.Leave(within(t, time.Minute)) })
		wantError(t, "Leave", err, gossip.ErrNotHandedOver, blob.ErrLastCopy, context.DeadlineExceeded)
		if text := err.Error(); !strings.Contains(text, "b: the store has stopped") || strings.Contains(text, "keys") {
			t.Errorf("Leave returns %q, want it to name the store, and no keys", text)
		}
		if state, retired := b.stateOf("a"), b.node.Status().Retired; state != transport.Left || retired != 1 {
			t.Errorf("the node is listed as %v, and %d nodes are retired; want left and 1", state, retired)
		}
	})
}

// Only Decommission needs the second copy.
func TestHandoffWaitsOnlyForRequiredCopies(t *testing.T) {
	for call, stop := range handoffCalls {
		t.Run(call, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a := c.start("a")
				c.start("b")
				c.awaitStores()
				ref := a.put("x", content(1, 100), 2)
				sick := c.start("sick")
				c.awaitStores()
				recovery := time.AfterFunc(50*time.Second, sick.hangDisk().Resume)
				defer recovery.Stop()
				fixture.Must(t, stop(a, within(t, time.Minute)))
				if got, want := sick.Has(ref), call == "Decommission"; got != want {
					t.Errorf("the call has waited for the stuck store: %t, want %t", got, want)
				}
			})
		})
	}
}
