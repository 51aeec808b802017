//go:build long || race

package scenarios

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

type registry struct {
	role     model.Presence[string]
	services model.PresenceMap[string]
}

func (r *registry) count() int { return r.role.Len() + r.services.Len() }

func attach(t *testing.T, n *gossip.Node) *registry {
	r := new(registry)
	must(t, n.Attach("role", &r.role), n.Attach("services", &r.services))
	return r
}

func register(t *testing.T, owner, reader *gossip.Node) (own, seen *registry) {
	own, seen = attach(t, owner), attach(t, reader)
	must(t, own.role.Set(t.Context(), "v"), own.services.Set(t.Context(), "web", "v"))
	gossiptest.Eventually(t, "the values arrive", func() bool { return seen.count() == 2 })
	return own, seen
}

func TestWithdraw(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, ctx := gossiptest.Start(t, "a", "b", "c"), t.Context()
		join := func(name string) *gossip.Node {
			h, err := group.OpenWith(ctx, c.Node(name), group.HostConfig{})
			must(t, err)
			g, err := h.Join(ctx, "g", group.Config{})
			must(t, err)
			return g.Node
		}
		own, seen := register(t, c.Node("a"), c.Node("b"))
		_, inGroup := register(t, join("a"), join("b"))
		c.Partition([]string{"c"})
		c.Agree()
		c.Network.SetFaults(memnet.Faults{MinDelay: 20 * time.Millisecond})
		must(t, c.Node("a").Withdraw(ctx))
		if own.count()+seen.count()+inGroup.count() != 0 {
			t.Errorf("a shows %d values, b %d, and its group %d, want none", own.count(), seen.count(), inGroup.count())
		}
		if err := own.role.Set(ctx, "v"); !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("Set after Withdraw = %v, want ErrClosed", err)
		}
		late := attach(t, c.Join("d"))
		c.Agree()
		if late.count() != 0 {
			t.Errorf("a new member shows %d values, want none", late.count())
		}
	})
}

func TestWithdrawOvertakesData(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.StartWith(t, func(string) gossip.Config { return gossip.Config{Flow: gossip.FlowOff} }, "a", "b")
		_, seen := register(t, c.Node("a"), c.Node("b"))
		var sent, received model.Map[[]byte]
		must(t, c.Node("a").Attach("bulk", &sent), c.Node("b").Attach("bulk", &received))
		c.Network.SetBandwidth("a", 4e6)
		fill(t, &sent, 1000)
		must(t, c.Node("a").Withdraw(t.Context()))
		if seen.count() != 0 || received.Len() == sent.Len() {
			t.Errorf("b shows %d values and %d keys, want no value before all %d keys have arrived", seen.count(), received.Len(), sent.Len())
		}
	})
}

// fill writes values of 10 kB that cannot be compressed.
func fill(t *testing.T, m *model.Map[[]byte], keys int) {
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 10_000)
	for i := range keys {
		_, err := random.Read(value)
		must(t, err, m.Set(t.Context(), fmt.Sprint(i), value))
	}
}
