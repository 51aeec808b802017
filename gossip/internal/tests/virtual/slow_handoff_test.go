//go:build long

package virtual

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A node that retains updates of a pruned incarnation cannot pass on its overwritten keys before it has resynced.
// The frequent exchanges of its handoff must not keep that resync from finishing.
func TestLeaveThatNeedsSlowResync(t *testing.T) {
	for _, missed := range []struct{ values, size int }{{200, 100}, {4000, 100}, {1, 20_000}, {20, 20_000}} {
		t.Run(fmt.Sprintf("%d values of %d bytes", missed.values, missed.size), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				var staying []*fixture.Node
				for _, name := range []string{"a", "b", "c"} {
					staying = append(staying, fixture.Start(t, net, name, collectSoon, fixture.NoReserve))
				}
				a := staying[0]
				gone := fixture.Start(t, net, "gone", collectSoon, fixture.NoReserve)
				leaver := fixture.Start(t, net, "leaver", collectSoon, fixture.NoReserve)
				gone.Set(t, "deleted", "v")
				fixture.Eventually(t, time.Minute, "the key arrives", fixture.Agree(a, gone, leaver))

				net.Partition([]string{"leaver"})
				fixture.Must(t, gone.Leave(t.Context()))
				for i := range 2000 {
					a.Set(t, "overwritten", fmt.Sprint(i))
					leaver.Set(t, "own", fmt.Sprint(i))
				}
				for i := range missed.values {
					a.Set(t, fmt.Sprint(i), strings.Repeat("v", missed.size))
				}
				a.Delete(t, "deleted")
				time.Sleep(15 * time.Minute) // the others collect the tombstone, and prune the incarnation

				net.SetFaults(memnet.Faults{MinDelay: 40 * time.Millisecond})
				net.SetBandwidth("leaver", 64_000)
				net.Heal()
				fixture.Eventually(t, time.Minute, "the node is dirty", func() bool { return !leaver.Status().Clean })
				fixture.Must(t, leaver.Leave(t.Context())) // with a deadline, Leave would wait out a stall
				fixture.Eventually(t, time.Minute, "the write is handed off", a.Has("own", "1999"))
			})
		})
	}
}
