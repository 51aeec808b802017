//go:build long || race

package virtual

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// All nodes name the same owners, with their metadata, as members leave and fail.
func TestOwnersAgree(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		var nodes []*fixture.Node
		for i, zone := range []string{"a", "b", "", "a", "b"} {
			name := fmt.Sprint("n", i)
			nodes = append(nodes, fixture.Start(t, net, name, func(c *gossip.Config) { c.Zone, c.Metadata = zone, []byte(name) }))
		}
		owners := func(n *fixture.Node) (all []string) {
			for key := range 20 {
				for _, m := range append(n.Owners(fmt.Sprint(key), 9), n.OwnersAcrossZones(fmt.Sprint(key), 9)...) {
					if string(m.Metadata) == m.Name {
						all = append(all, m.Name)
					}
				}
			}
			return all
		}
		agree := func(live []*fixture.Node) {
			t.Helper()
			fixture.Eventually(t, time.Minute, fmt.Sprint(len(live), " nodes agree"), fixture.All(live, func(n *fixture.Node) bool {
				return len(owners(n)) == 40*len(live) && slices.Equal(owners(n), owners(live[0]))
			}))
		}
		agree(nodes)
		fixture.Must(t, nodes[4].Leave(t.Context()))
		agree(nodes[:4])
		fixture.Must(t, nodes[3].Close())
		agree(nodes[:3])
		if got := nodes[3].Owners("key", 1); got != nil {
			t.Errorf("Owners on a closed node = %v, want nil", got)
		}
	})
}
