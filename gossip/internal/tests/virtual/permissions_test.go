//go:build long || race

package virtual

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A node without the rules overwrites a key, and so regards the permitted value as dead. After a collection, it says
// so in repairs. That must not delete the value on a node that has refused the overwrite.
func TestRefusedOverwriteDeletesNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		owner := fixture.Start(t, net, "owner", func(c *gossip.Config) {
			c.MayWrite = func(node, space string, _ time.Time) bool { return space != "s" || node == "owner" }
		})
		other := fixture.Start(t, net, "other")
		owner.Set(t, "key", "permitted")
		owner.Set(t, "old", "v")
		owner.Delete(t, "old")
		fixture.Eventually(t, time.Minute, "a tombstone is collected", func() bool { return other.Status().Stats.Collected > 0 })

		other.Set(t, "key", "refused")
		time.Sleep(time.Minute)
		if got, _ := owner.Map.Get("key"); got != "permitted" {
			t.Errorf("the owner has %q, want its own value", got)
		}
	})
}
