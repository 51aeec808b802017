//go:build long || race

package virtual

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Each lost stream message breaks a link. A resync repeats its requests on the new link, instead of waiting for answers
// that cannot come.
func TestResyncOnLossyLinks(t *testing.T) {
	const keys = 20_000
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "abc", collectQuickly, fixture.NoReserve)
		a, returning := c.nodes["a"], c.nodes["c"]
		for i := range keys {
			a.Set(t, fmt.Sprint(i), "v")
		}
		fixture.Eventually(t, time.Minute, "the keys spread", fixture.HaveLen(keys, returning))
		c.net.Partition([]string{"c"})
		for i := 0; i < keys; i += 10 {
			a.Delete(t, fmt.Sprint(i))
		}
		time.Sleep(time.Minute)
		c.net.SetFaults(memnet.Faults{MaxDelay: 20 * time.Millisecond, Loss: 0.1, Streams: true})
		c.net.Heal()
		fixture.Eventually(t, time.Minute, "the deleted keys are gone", fixture.HaveLen(a.Map.Len(), returning))
	})
}
