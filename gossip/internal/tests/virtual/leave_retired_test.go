//go:build long || race

package virtual

import (
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A failed member makes the last Leave report a loss, unless it was retired.
func TestLastLeaveAfterFailure(t *testing.T) {
	t.Parallel()
	for _, retire := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{})
			a := fixture.Start(t, net, "a")
			b := fixture.Start(t, net, "b")
			c := fixture.Start(t, net, "c")
			a.Set(t, "k", "v")
			fixture.Eventually(t, time.Minute, "all have the key", fixture.HaveLen(1, a, b, c))
			fixture.Must(t, c.Close())
			time.Sleep(time.Minute) // the others exclude c, which does not retire it

			want := gossip.ErrNotHandedOver
			if retire {
				fixture.Must(t, a.Retire(t.Context(), "c"))
				want = nil
			}
			fixture.Must(t, a.Leave(t.Context()))
			if err := b.Leave(t.Context()); !errors.Is(err, want) {
				t.Errorf("retired = %t: the last Leave = %v, want %v", retire, err, want)
			}
		})
	}
}
