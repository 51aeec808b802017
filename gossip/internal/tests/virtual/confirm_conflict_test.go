//go:build long || race

package virtual

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A conflict is a cluster in which the process a has written "k" under the replica ID of an earlier
// process. The members b and c have the earlier process's updates in its place.
type conflict struct {
	a, b, c *fixture.Node
	id      clock.Replica
}

// startConflict returns a conflict just after its partition has healed.
func startConflict(t *testing.T) conflict {
	t.Helper()
	net := memnet.New(memnet.Config{})
	b := fixture.Start(t, net, "b")
	c := fixture.Start(t, net, "c")
	time.Sleep(time.Minute)

	// Virtual time stands still here, so both processes get the same epoch.
	first := fixture.Start(t, net, "a")
	for i := range 20 {
		first.Set(t, fmt.Sprint(i), "v")
	}
	synctest.Wait()
	id := first.Status().Self
	fixture.Must(t, first.Crash())
	net.Partition([]string{"a"})
	a := fixture.Start(t, net, "a")
	if got := a.Status().Self; got != id {
		t.Fatalf("the second process is %v, want the ID of the first, %v", got, id)
	}

	a.Set(t, "k", "v")
	time.Sleep(time.Minute)
	net.SetFaults(memnet.Faults{MinDelay: 10 * time.Millisecond, MaxDelay: 10 * time.Millisecond})
	net.Heal()
	return conflict{a, b, c, id}
}

// A wait for other nodes to have a write covers the copy that is reissued after a conflict of
// replica IDs, whether it begins before or after the writer has noticed the conflict.
func TestWaitsCoverReissuedWrite(t *testing.T) {
	t.Parallel()
	confirm := func(copies gossip.Copies) func(*gossip.Node, context.Context) error {
		return func(n *gossip.Node, ctx context.Context) error { return n.Confirm(ctx, copies) }
	}
	for _, tt := range []struct {
		name   string
		wait   func(*gossip.Node, context.Context) error
		others int // how many other nodes must have the write
	}{
		{"Confirm(2)", confirm(2), 1},
		{"Confirm(Majority)", confirm(gossip.Majority), 1},
		{"Confirm(Live)", confirm(gossip.Live), 2},
		{"Confirm(All)", confirm(gossip.All), 2},
		{"HandOff", (*gossip.Node).HandOff, 1},
		{"Leave", (*gossip.Node).Leave, 1},
		{"Decommission", (*gossip.Node).Decommission, 1},
	} {
		for _, hasNoticed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,noticed=%t", tt.name, hasNoticed), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					c := startConflict(t)
					synctest.Wait()
					for hasNoticed && c.a.Status().Self == c.id {
						time.Sleep(time.Millisecond)
					}

					fixture.Must(t, tt.wait(c.a.Node, within(t, time.Minute)))

					others := 0
					for _, n := range []*fixture.Node{c.b, c.c} {
						if n.Has("k", "v")() {
							others++
						}
					}
					if others < tt.others {
						t.Errorf("the call returned nil while %d other nodes had the write, want %d", others, tt.others)
					}
				})
			})
		}
	}
}
