//go:build long || race

// CI runs these tests only with the race detector.

package blob_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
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

// importer returns a function that writes enough new keys to occupy the line of slowDown for about d.
func (p *process) importer() func(d time.Duration) {
	var bulk model.Map[[]byte]
	fixture.Must(p.c.t, p.node.Attach("bulk", &bulk))
	keys := 0
	return func(d time.Duration) {
		for range d / (200 * time.Millisecond) {
			keys++
			fixture.Must(p.c.t, bulk.Set(p.c.t.Context(), fmt.Sprint(keys), content(byte(keys), 5000)))
		}
	}
}

func TestHandoffWaitsForStoreThatIsBehind(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		c.start("behind")
		c.slowDown("behind", 300*time.Millisecond)
		write := a.importer()
		write(2 * time.Minute)
		data := owned(1, 100, "a", "behind")
		a.put("x", data, 1)
		fixture.Must(t, a.Leave(within(t, 5*time.Minute)))
		c.wantHolders(data, "a", "behind")
	})
}

func TestPutMovesOnFromStoreThatIsBehind(t *testing.T) {
	for roundTrip, limit := range map[time.Duration]time.Duration{
		80 * time.Millisecond:  6 * time.Second,
		600 * time.Millisecond: 20 * time.Second, // the first dial to each store times out
	} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a := c.start("a")
				c.start("behind")
				c.start("spare")
				c.slowDown("behind", roundTrip)
				write := a.importer()
				write(time.Minute)
				data := owned(1, 100, "a", "behind", "spare")
				wantFaster(t, "Put", limit, func() { a.put("x", data, 2) })
				c.wantHolders(data, "a", "spare")
			})
		})
	}
}

// The import continues, so every write of the temporary pin needs longer than its first TTL to arrive.
func TestPutReachesStoreThatStaysBehind(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		c.start("behind")
		c.slowDown("behind", 300*time.Millisecond)
		write := a.importer()
		write(150 * time.Second)
		data := content(1, 100)
		ctx := within(t, 20*time.Minute)
		done := make(chan error, 1)
		go func() { done <- errorOf(a.Put(ctx, "x", bytes.NewReader(data), 2)) }()
		for {
			select {
			case <-time.After(time.Second):
				write(time.Second)
			case err := <-done:
				fixture.Must(t, err)
				c.wantHolders(data, "a", "behind")
				return
			}
		}
	})
}

func TestRepairsOfSmallBlobsOverlap(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const blobs = 24
		a := c.start("a")
		for i := range byte(blobs) {
			_, err := a.Put(t.Context(), fmt.Sprint(i), bytes.NewReader(content(i, 100)), 2)
			wantError(t, "Put", err, blob.ErrTooFewCopies)
		}
		b := c.start("b")
		c.slowDown("b", 300*time.Millisecond)
		fixture.Eventually(t, repairTime, "the repair has begun", func() bool { return b.Status().Blobs > 0 })
		fixture.Eventually(t, 10*time.Second, "the repair has ended", func() bool { return b.Status().Blobs == blobs })
	})
}

// A Pin that keeps asking for a lost chunk makes no progress, so a repair stops waiting for it.
func TestRefusalsAreNoProgress(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		lost := a.put("lost", content(1, 100), 1)
		c.flip("a", lost, 0)
		c.start("b")
		c.awaitStores()
		pinned := make(chan error, 1)
		ctx := within(t, 15*time.Minute)
		go func() { pinned <- a.Pin(ctx, "again", lost, 1) }()
		fixture.Eventually(t, repairTime, "a repair has found the loss", func() bool { return a.Status().Underreplicated == 1 })
		fixture.Must(t, a.Unpin(t.Context(), "lost"))
		fixture.Eventually(t, repairTime, "the next repair has run", func() bool { return a.Status().Underreplicated == 0 })
		wantError(t, "Pin", <-pinned, blob.ErrUnavailable)
	})
}

// A failed Put leaves a hidden pin, which Unpin must remove even if it has not arrived.
func TestUnpinOnStoreThatIsBehind(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, behind := c.start("a"), c.start("behind")
		c.slowDown("behind", 80*time.Millisecond)
		write := a.importer()
		write(time.Minute)
		_, err := a.Put(within(t, 20*time.Second), "x", bytes.NewReader(content(1, 100)), 3)
		wantError(t, "Put", err, blob.ErrTooFewCopies)
		time.Sleep(time.Second) // for a later timestamp
		fixture.Must(t, behind.Unpin(t.Context(), "x"))
		fixture.Must(t, a.node.Await(within(t, 10*time.Minute), behind.node.Token()))
		if pin, ok := a.Lookup("x"); ok {
			t.Errorf("Lookup = %v after Unpin, want no pin", pin)
		}
	})
}
