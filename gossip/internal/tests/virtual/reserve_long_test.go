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

// fillMargin deletes more than twice Config.DeadMargin. The reserve then takes only the tombstones
// of keys that an absent node could have seen.
func fillMargin(t *testing.T, n *fixture.Node) {
	for i := range 22 {
		n.Delete(t, longKey(i))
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

// The limit does not depend on the data, or on which nodes are away.
func TestReserveOutlastsBriefReturn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys = 40
		c := newHoldCluster(t, "abc")
		for i := range keys {
			c.nodes["a"].Set(t, longKey(i), "first")
		}
		time.Sleep(time.Second)

		c.net.Partition([]string{"c"})
		for i := range keys {
			c.nodes["c"].Set(t, longKey(i), "renewed")
		}
		time.Sleep(20 * time.Second)
		for i := range keys {
			c.nodes["a"].Delete(t, longKey(i))
		}
		time.Sleep(pastRemoval)

		c.net.SetBandwidth("c", 100_000)
		c.net.Heal()
		time.Sleep(2 * time.Second)
		c.net.Partition([]string{"c"})
		time.Sleep(time.Minute)
		c.net.SetBandwidth("c", 0)
		c.net.Heal()
		time.Sleep(3 * time.Minute)
		fixture.Eventually(t, 0, "the keys stay deleted", fixture.HaveLen(0, c.nodes["a"], c.nodes["b"], c.nodes["c"]))
	})
}

// longKey returns a key that takes as much of the reserve as 500 short ones.
func longKey(i int) string { return fmt.Sprint(i, strings.Repeat("x", 100_000)) }

// A restarted node cannot tell the ages of keys, so their tombstones can fill the reserve. The
// overflow is reported, and spares the deletes of the keys that the absent node has seen.
func TestRestartsDoNotDisplaceDeletes(t *testing.T) {
	for name, remove := range map[string]func(t *testing.T, n *fixture.Node, key string){
		"deletes": func(t *testing.T, n *fixture.Node, key string) { n.Delete(t, key) },
		"revocations": func(t *testing.T, n *fixture.Node, key string) {
			fixture.Must(t, n.Map.SetTTL(t.Context(), key, "revoked", time.Second))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				const keys = 350
				log := new(fixture.Log)
				c := newJobCluster(t, "abc", log.Use)
				c.net.Partition([]string{"c"})
				c.writeThenDelete("c", "a")
				for i := range keys {
					c.nodes["a"].Set(t, longKey(i), "v")
				}
				c.deploy("a", "b")
				for i := range keys {
					remove(t, c.nodes["a"], longKey(i))
				}
				time.Sleep(pastRemoval)

				s := c.nodes["a"].Status()
				if r := s.Reserve; r.MaxBytes != 32<<20 || r.Bytes > r.MaxBytes || r.Tombstones+int(s.Stats.Forgotten) != keys+1 {
					t.Errorf("the reserve is %+v, and has forgotten %d; want %d tombstones in all, within 32 MiB", r, s.Stats.Forgotten, keys+1)
				}
				warnings := log.Lines("no room to remember more deletes")
				if len(warnings) != 2 || !strings.Contains(warnings[0], "peers=[c]") {
					t.Errorf("the warnings are %q, want one from each node that names c", warnings)
				}
				c.mustStayDeletedAfter(0)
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
