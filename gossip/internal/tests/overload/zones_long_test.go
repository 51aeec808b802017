//go:build long

package overload

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// largeZone is the size of a zone that forwards updates along trees.
const largeZone = 20

func TestEveryBacklogCrossesOnce(t *testing.T) { testCrossesOnce(t, 4) }

func TestLargeZones(t *testing.T) {
	cases := fixture.Size([]string{"import", "outage"}, nil)
	t.Run("copies", func(t *testing.T) { testCrossesOnce(t, largeZone, cases...) })
	t.Run("goodput", func(t *testing.T) { testGoodput(t, largeZone) })
}

// One value occupies the line for so long that the other nodes see no progress meanwhile.
func TestZoneRecoversWithLargeValues(t *testing.T) {
	s := twoZones(3, 6, outage, 60*time.Second)
	s.size = 700 * kB
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, s)
		c.startLoad(c.inZone("a"))
		c.causeEvent()
		c.checkRecovery(seconds(float64(s.size) / float64(s.capacity)))
	})
}

// A new device cannot tell which deletes its server has missed. The server must not adopt the
// device's doubts, or it would never confirm the writes that it has fetched.
func TestDeviceOfRecoveringServer(t *testing.T) {
	s := twoZones(3, 2, longOutage, 4*shortRemoveAfter)
	s.mix = mix{inserts: 4, deletes: 1}
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, s)
		level := c.startLoad(c.inZone("a"))
		c.causeEvent()

		bridge := c.busiest(c.inZone("b"))
		for _, n := range c.inZone("b") {
			if n != bridge {
				c.addLiveDevice(n)
			}
		}
		c.checkRecovery(level)
	})
}

// All nodes of a zone start without data. Only the bridge is in a catch-up, but the others must not
// report that their sync has stalled.
func TestEmptyZoneSyncs(t *testing.T) {
	s := twoZones(3, 4, restart, 4*time.Minute)
	s.capacity = mbit
	s.load = 0.5
	s.mix = mix{inserts: 4, overwrites: 1}
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, s)
		level := c.startLoad(c.inZone("a"))
		far := c.inZone("b")
		for _, n := range far {
			c.crash(n)
		}

		time.Sleep(s.length)
		for _, n := range far {
			c.addMember(n.name)
		}
		c.checkRecovery(level)
	})
}

// The last seconds of the backlog are small enough for ordinary exchanges. Their copies must not
// keep the line full.
func TestZoneRecoversOnSlowLine(t *testing.T) {
	s := twoZones(4, 4, dip, 8*time.Second)
	s.capacity = mbit / 8
	s.load = 0.5
	s.size = kB
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, s)
		c.play(c.inZone("a"))
	})
}
