package registry

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A staticTransport lists every member as alive, without an incarnation, so it does not reveal restarts.
type staticTransport struct{ transport.Transport }

func (s staticTransport) Members() ([]transport.Member, <-chan struct{}) {
	members, changed := s.Transport.Members()
	members = slices.Clone(members)
	for i := range members {
		members[i].State = transport.Alive
		members[i].Incarnation = [16]byte{}
	}
	return members, changed
}

func TestWithdrawalEndsWithProcess(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, ctx := gossiptest.Start(t).Network, t.Context()
		network.SetFaults(memnet.Faults{MinDelay: time.Millisecond})
		startStatic := func(name string) *gossip.Node {
			endpoint, err := network.Join(name)
			must(t, err)
			n, err := gossip.Start(ctx, gossip.Config{Name: name, Transport: staticTransport{endpoint}})
			must(t, err)
			t.Cleanup(func() { _ = n.Close() }) // the test may have closed it
			must(t, n.Synced(ctx))
			return n
		}
		seen := attach(t, startStatic("b"))
		for i, withdraws := range []bool{false, true, false, false} {
			a := startStatic("a")
			own := attach(t, a)
			must(t, own.role.Set(ctx, "v"), own.services.Set(ctx, "web", "v"), a.Confirm(ctx, 2))
			if seen.count() != 2 {
				t.Errorf("process %d is running: b shows %d values, want 2", i, seen.count())
			}
			if withdraws {
				must(t, a.Withdraw(ctx))
			}
			must(t, a.Leave(ctx))
			gossiptest.Eventually(t, "the values are hidden", func() bool { return seen.count() == 0 })
		}
	})
}
