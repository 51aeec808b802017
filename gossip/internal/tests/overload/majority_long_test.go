//go:build long

package overload

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
)

// Nodes that join a group together sync before they know each other, and most pairs in different
// zones rarely exchange digests. Each must still count the others, so an even split leaves no side
// with a majority.
func TestEvenSplitAfterJoiningTogether(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, scenario{zones: []int{8, 8}, capacity: 100 * mbit, delay: 50 * time.Millisecond, group: true, event: longOutage})
		time.Sleep(5 * time.Second) // with the wait in newCluster, the ten seconds of design/exceptions.md

		c.net.Partition(c.names[1])
		time.Sleep(2 * shortRemoveAfter)

		for _, n := range c.members {
			views := n.Views(t.Context())
			own := slices.IndexFunc(views, func(v gossip.View) bool { return v.Name == n.name })
			if !views[own].MajorityLost {
				t.Errorf("%s has a majority with half of the nodes", n.name)
			}
		}
	})
}
