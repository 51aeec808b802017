//go:build long

package overload

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func TestFaultyBridgeDoesNotHoldBackZone(t *testing.T) {
	for _, e := range []event{bulkImport, outage} {
		t.Run(string(e), func(t *testing.T) { testFaultyBridge(t, fixture.Size(4, largeZone), e) })
	}
}

// testFaultyBridge makes the bridge of each zone slow or dead. The line needs two seconds for the
// backlog, whereas the slow bridge cannot even carry the steady load.
func testFaultyBridge(t *testing.T, perZone int, e event) {
	s := twoZones(perZone, perZone, e, 2*time.Second)
	s.capacity = 20 * mbit
	s.load = 0.05
	s.size = 25 * kB
	if e == outage {
		s.length = 40 * time.Second
	}

	for name, fault := range map[string]func(*cluster, *node){
		"slow": func(c *cluster, n *node) { c.net.SetBandwidth(n.name, 500_000) },
		"dead": (*cluster).silence,
	} {
		for _, zone := range []string{"a", "b"} {
			runParallel(t, name+" in "+zone, s, func(t *testing.T, c *cluster) {
				bridge := c.findBridge(zone)
				c.members = slices.DeleteFunc(c.members, func(n *node) bool { return n == bridge })
				c.startLoad(c.inZone("a"))
				if e == outage {
					c.causeEvent() // first, so that the bridge has everything that its zone has
					fault(c, bridge)
				} else {
					fault(c, bridge)
					c.causeEvent()
				}

				limit := 8 * time.Second
				if perZone == largeZone && e == outage && name == "slow" && zone == "a" {
					limit = 25 * time.Second // see "Slow bridges" in design/protocol.md
				}

				time.Sleep(c.allowance(c.backlog()))
				got := c.worstStaleness(c.members, steadyTime)
				t.Logf("the other nodes are up to %v behind", got)
				if got > limit {
					t.Errorf("want at most %v", limit)
				}
			})
		}
	}
}

// findBridge returns the node of a zone through which new writes pass. No writer may be running.
func (c *cluster) findBridge(zone string) *node {
	c.startWriter(c.members[0], mix{inserts: 1}, 20, pollInterval)
	time.Sleep(30 * pollInterval)
	c.writers = nil
	return c.busiest(c.inZone(zone))
}

// The line between the zones is unlimited, but each node's own is not. The bridge would need more
// than 11 seconds to send every node a copy.
func TestZoneHelpsItsBridge(t *testing.T) {
	const limit = 10 * time.Second
	s := twoZones(2, 15, "", 0)
	s.capacity = 0
	s.size = 50 * kB
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, s)
		c.net.Partition(c.names[1])
		c.startWriter(c.members[0], c.mix, 200, 0)
		time.Sleep(2 * detectAfter)
		for _, n := range c.members {
			c.net.SetBandwidth(n.name, 100_000_000)
		}
		c.net.Heal()

		time.Sleep(limit)
		if c.staleness(c.members) > 0 {
			t.Errorf("after %v, some nodes still lack updates", limit)
		}
	})
}

// After an outage, the other zone discards the writer's live updates until it has fetched the gap.
// If the writer is the bridge, and sends them anyway, the two copies fill the line.
func TestWritingBridgeSendsOnce(t *testing.T) {
	const limit = 10 * time.Second
	for _, length := range []time.Duration{1200 * time.Millisecond, 1400 * time.Millisecond, 1600 * time.Millisecond} {
		s := twoZones(2, 3, outage, length)
		s.load = 0.495
		s.size = 60 * kB
		runParallel(t, length.String(), s, func(t *testing.T, c *cluster) {
			bridge := c.findBridge("a")
			time.Sleep(10 * time.Second) // the search has left a backlog
			level := c.startLoad([]*node{bridge})
			c.causeEvent()

			time.Sleep(limit)
			if got, want := c.worstStaleness(c.members, steadyTime), level+slack/2; got > want {
				t.Errorf("%v after the outage, staleness is %v, want at most %v", limit, got, want)
			}
		})
	}
}
