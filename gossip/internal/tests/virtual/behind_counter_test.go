//go:build long || race

// CI runs these tests only with the race detector.

package virtual

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A dirty peer can declare a total dead although it no longer has the reset that covers the total. The node
// that drops the total must not begin it again from zero.
func TestCounterAddsAfterResyncWithDirtyPeer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx := t.Context()
		net := slowNetwork(20 * time.Millisecond)
		a := startScripted(t, net, "a")
		startScripted(t, net, "a2")
		startScripted(t, net, "a3")
		b := startScripted(t, net, "b")
		c := startScripted(t, net, "c")
		peer := startScripted(t, net, "peer")
		setCounter := func(n int64) {
			fixture.Must(t, errors.Join(c.counter.Add(ctx, "k", 5), c.counter.Reset(ctx, "k"), c.counter.Add(ctx, "k", n)))
		}
		setCounter(10)
		fixture.Must(t, c.Confirm(ctx, 6))

		net.Partition([]string{"c"})
		fixture.Must(t, errors.Join(b.counter.Reset(ctx, "k"), b.Confirm(ctx, 5), b.Leave(ctx)))

		net.Partition([]string{"c"}, []string{"peer"})
		for i := range 50 { // these keys delay the delete, which replaces b's reset
			a.Set(t, fmt.Sprint(i), strings.Repeat("v", 2000))
		}
		fixture.Must(t, a.counter.Delete(ctx, "k"))
		fixture.Eventually(t, time.Hour, "a prunes b", func() bool { return a.Status().Stats.Vanished > 0 })

		net.SetBandwidth("peer", 50_000)
		net.Partition([]string{"c"})
		fixture.Eventually(t, time.Hour, "the peer prunes b", func() bool { return peer.Status().Stats.Vanished > 0 })
		net.Partition([]string{"c", "peer"})
		net.SetBandwidth("peer", 0)
		fixture.Eventually(t, time.Hour, "c drops its total", func() bool { return c.counter.Value("k") == 0 })
		setCounter(1)

		net.Heal()
		fixture.Eventually(t, time.Hour, "the nodes agree", fixture.Agree(a.Node, c.Node))
		if got := a.counter.Value("k"); got != 1 {
			t.Errorf("the counter is %d, want 1", got)
		}
	})
}
