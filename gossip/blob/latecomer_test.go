package blob_test

import (
	"fmt"
	"testing"
	"time"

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

// Leaving a fetch does not lose the reason why it was silent.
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
