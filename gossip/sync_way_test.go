package gossip

import (
	"context"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
)

// Who follows slowly holds up neither writers nor others that follow, little waits for it, and what is
// overwritten before its turn comes is not sent.
func TestSyncOneWaySlowly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b", "c")
		a, b, c := all[0], all[1], all[2]
		ctx, cancel := context.WithCancel(t.Context())
		errs, _ := connect(ctx, a, feeds, b, follows, 100_000)
		end := oneWay(t, a, c)
		arrived := overwrite(t, a)
		eventually(t, time.Second, "c has all", arrived(c))
		remove(t, &a.m, "0")
		eventually(t, 20*time.Second, "a and c collect", func() bool { return dead(a, c) == 0 })
		if n := a.streams.to("b").queue.waiting(); n > 4<<20 {
			t.Errorf("%d bytes wait", n)
		}
		eventually(t, 5*time.Minute, "b has all that counts", agree(a, b, c))
		end()
		cancel()
		stopped(t, errs)
	})
}
