//go:build long

package virtual

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// On a lossy network, a Leave that did not time out has handed off every write, even while other
// nodes write constantly.
func TestLeaveOnABadNetwork(t *testing.T) {
	testutil.SkipIfShort(t)
	for seed := range fixture.Size(2, 12) {
		busy := seed%2 == 1
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{Seed: int64(seed), Faults: memnet.Faults{
				Loss: 0.3, Duplicate: 0.1, Streams: true, MinDelay: time.Millisecond, MaxDelay: 50 * time.Millisecond,
			}})
			seeded := func(c *gossip.Config) { c.Seed = int64(seed) + 1 }
			a := fixture.Start(t, net, "a", seeded)
			others := make([]*fixture.Node, 5)
			for i := range others {
				others[i] = fixture.Start(t, net, fmt.Sprint("b", i), seeded)
			}
			time.Sleep(time.Minute)
			write := func(d time.Duration) {
				for i := 0; busy && i < int(d/time.Millisecond); i++ {
					others[i%len(others)].Set(t, fmt.Sprint("noise", i%100), fmt.Sprint(i))
					time.Sleep(time.Millisecond)
				}
			}
			write(2 * time.Second)
			for i := range 10 {
				a.Set(t, fmt.Sprint(i), "last words")
			}
			start := time.Now()
			left := make(chan error)
			go func() { left <- a.Leave(context.Background()) }()
			write(2 * time.Second)
			if err := <-left; err != nil {
				t.Error(err)
			}
			gaveUp := time.Since(start) >= handoffTimeout
			time.Sleep(10 * time.Second)
			if n := others[0].Status().Vector.Version(a.Status().Self); n != 10 && !gaveUp {
				t.Errorf("seed %d, busy %v: %d updates were handed off, want 10", seed, busy, n)
			}
		})
	}
}
