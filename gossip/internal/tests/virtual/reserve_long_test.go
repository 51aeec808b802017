//go:build long

package virtual

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// fillMargin deletes more than Config.DeadMargin. The reserve then takes only the tombstones of
// keys that an absent node could have seen.
func fillMargin(t *testing.T, n *fixture.Node) {
	for i := range 11 {
		n.Delete(t, fmt.Sprint(i, strings.Repeat("x", 100_000)))
	}
}

// The reserve is replicated and stored, so it outlasts the processes that saw the node fail. So
// does the knowledge that a key is old, although it was overwritten before they stopped.
func TestReserveOutlastsRestarts(t *testing.T) {
	for name, restart := range map[string]func(*holdCluster){
		"rollout": func(c *holdCluster) { c.deploy("a", "b") },
		"all crash": func(c *holdCluster) {
			c.crash("a", "b")
			time.Sleep(24 * time.Hour)
			c.startTogether("a", "b")
		},
		"all leave": func(c *holdCluster) {
			c.leave("a", "b")
			time.Sleep(24 * time.Hour)
			c.startTogether("a", "b")
		},
		"disks are replaced": func(c *holdCluster) {
			c.opts = []fixture.Option{ownDirs(c.t)}
			c.deploy("a", "b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				dirs := ownDirs(t)
				c := newJobCluster(t, "abc", dirs)
				c.nodes["a"].Set(t, "lease", "a")
				time.Sleep(time.Second)
				c.net.Partition([]string{"c"})
				c.nodes["c"].Set(t, "lease", "c")
				c.writeThenDelete("c", "a")
				c.crash("c")
				fillMargin(t, c.nodes["a"])
				time.Sleep(pastRemoval)
				c.nodes["a"].Set(t, "lease", "b")

				restart(c)
				time.Sleep(time.Minute)
				c.nodes["b"].Delete(t, "lease")
				time.Sleep(pastRemoval)

				c.opts = []fixture.Option{dirs}
				c.start("c")
				c.mustStayDeletedAfter(0)
				fixture.Eventually(t, 0, "the lease stays deleted", fixture.HaveLen(0, c.nodes["a"], c.nodes["b"], c.nodes["c"]))
			})
		})
	}
}

// A follower keeps the upstream's deletes for an absent member of either cluster, and then frees
// them.
func TestReserveOnFollower(t *testing.T) {
	for name, absent := range map[string]string{"own member": "c", "member of the upstream": "w"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				there, here := newJobCluster(t, "uvw"), newHoldCluster(t, "abc")
				end := startOneWay(t, there.nodes["u"], here.nodes["a"])
				defer end()
				time.Sleep(time.Minute)
				side := here
				if there.nodes[absent] != nil {
					side = there
				}

				side.net.Partition([]string{absent})
				side.nodes[absent].Set(t, "job", "running")
				time.Sleep(20 * time.Second)
				there.nodes["u"].Delete(t, "job")
				time.Sleep(pastRemoval)
				there.nodes["u"].Delete(t, "other") // the upstream collects again
				time.Sleep(2 * time.Minute)
				side.net.Heal()
				time.Sleep(3 * time.Minute)

				for _, c := range []*holdCluster{there, here} {
					c.mustStayDeleted()
					c.mustHaveTombstones("after the return", 0)
				}
			})
		})
	}
}
