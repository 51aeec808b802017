//go:build long || race

package blob_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Each caller's context ends while the store waits to delete a surplus copy.
func TestCrowdTimesOutWhileMakingRoom(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		e := c.startEdge(smallBlob, maxBytes(smallFile))
		e.mustRead(e.ref, e.data)
		ref := e.origin.put("y", owned(2, smallBlob, "origin", "edge"), 1)

		// Fetching the hash list takes 40 ms, and making room takes another 80 ms.
		crowd(t, 4, func(i int) (err error) {
			ctx := within(t, time.Duration(70+i)*time.Millisecond)
			if i%2 == 0 {
				_, err = e.Get(ctx, ref)
			} else {
				err = e.Pin(ctx, "z", ref, 1)
			}
			wantError(t, fmt.Sprint("caller ", i), err, blob.ErrFull)
			return nil
		})
	})
}

// New readers arrive just after the holder of an earlier reader has gone silent.
func TestCrowdLeavesSilentFetch(t *testing.T) {
	for name, firstReadsTo := range map[string]int{"paused": mib, "waiting": 2 * mib} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				e := c.startEdge(2 * mib)
				spare := c.start("spare")
				c.awaitStores()
				first := e.open(e.ref)
				spare.mustRead(e.ref, e.data)
				fixture.Must(t, e.checkRange(first, 0, mib))
				c.net.SetLink("origin", "edge", memnet.Faults{MinDelay: time.Hour, Calls: true})

				crowd(t, 5, func(i int) error {
					if i == 0 {
						return e.checkRange(first, mib, firstReadsTo)
					}
					time.Sleep(time.Duration(i) * 10 * time.Millisecond)
					return e.check(0, 2*time.Second)
				})
				e.wantReceived(e.ref.Size + 2*mib)
			})
		})
	}
}

// A reader that joins a silent fetch learns why it is silent.
func TestLateReaderReportsUnavailable(t *testing.T) {
	for timeout := time.Second; timeout < 2*time.Second; timeout += 251 * time.Millisecond {
		inCluster(t, func(t *testing.T, c *cluster) {
			e := c.startEdge(mib)
			first := e.open(e.ref)
			c.net.SetLink("origin", "edge", memnet.Faults{MinDelay: time.Hour, Calls: true})
			time.AfterFunc(3*time.Second, func() { first.Close() })

			crowd(t, 2, func(i int) error {
				if i == 0 {
					_ = e.checkRange(first, 0, mib) // until it is closed
					return nil
				}
				time.Sleep(time.Millisecond)
				wantError(t, "Read", e.check(0, timeout), blob.ErrUnavailable)
				return nil
			})
		})
	}
}

// The first reader has chosen a slow store in another zone, because the nearby one was cut off.
func TestCrowdLeavesSlowStore(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.nodeOptions = map[string][]fixture.Option{"origin": {func(cfg *gossip.Config) { cfg.Zone = "far" }}}
		e := c.startEdge(2 * mib)
		c.start("near").mustRead(e.ref, e.data)
		c.awaitStores()
		c.net.SetBandwidth("origin", 200e3) // 42 seconds for each chunk
		c.net.Partition([]string{"near"})

		crowd(t, 2, func(i int) error {
			if i == 0 {
				return e.check(0, time.Hour)
			}
			time.Sleep(10 * time.Second)
			c.net.Heal()
			return e.check(0, 5*time.Second)
		})
	})
}

// A new stream is silent for over a second, and a reader arrives each second.
func TestCrowdOnSatelliteLink(t *testing.T) {
	for _, spares := range []int{0, 2} {
		inCluster(t, func(t *testing.T, c *cluster) {
			e := c.startEdge(2 * mib)
			for _, spare := range c.startMany("spare", spares) {
				spare.mustRead(e.ref, e.data)
			}
			c.net.SetFaults(memnet.Faults{MinDelay: 300 * time.Millisecond, Calls: true})
			c.net.SetBandwidth("edge", 1e6) // 17 seconds for the blob

			crowd(t, 20, func(i int) error {
				time.Sleep(time.Duration(i) * time.Second)
				return e.check(0, 30*time.Second)
			})
			e.wantReceived(e.ref.Size + mib/2)
		})
	}
}

// The stream of a paused reader is dead, but its holder answers new calls.
func TestCrowdReplacesDeadStream(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		e := c.startEdge(3 * mib)
		first := e.open(e.ref)
		fixture.Must(t, e.checkRange(first, 0, mib))
		c.net.SetLink("origin", "edge", memnet.Faults{MinDelay: time.Hour, Calls: true})
		time.AfterFunc(500*time.Millisecond, func() { c.net.SetLink("origin", "edge", memnet.Faults{Calls: true}) })

		fixture.Must(t, e.check(0, 5*time.Second))
	})
}

// The nearby store returns during a transfer, but is no faster than the one in another zone.
func TestCrowdKeepsFasterStore(t *testing.T) {
	for _, bandwidths := range []map[string]int64{{"origin": 4e6, "near": 200e3}, {"edge": 4e6}} {
		inCluster(t, func(t *testing.T, c *cluster) {
			c.nodeOptions = map[string][]fixture.Option{"origin": {func(cfg *gossip.Config) { cfg.Zone = "far" }}}
			e := c.startEdge(4 * mib) // 8.4 seconds at 4 Mbit/s
			c.start("near").mustRead(e.ref, e.data)
			c.awaitStores()
			for name, bandwidth := range bandwidths {
				c.net.SetBandwidth(name, bandwidth)
			}
			c.net.Partition([]string{"near"})
			time.AfterFunc(500*time.Millisecond, c.net.Heal)

			crowd(t, 2, func(int) error { return e.check(0, 11*time.Second) })
		})
	}
}
