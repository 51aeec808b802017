//go:build long || race

package scenarios

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// The last write travels in a live message, which does not carry its sender's clock.
func TestFastClientLeavesLoneServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, servers := startRightServers(t, 1)
		device := startSkewedDevice(t, gossip.Config{Name: "device"}, time.Hour)
		device.stayConnected(servers[0].Node, true)
		time.Sleep(time.Minute)

		fixture.Must(t, device.notes.Set(t.Context(), "last", "note"))
		fixture.Must(t, device.Leave(t.Context()))
		if _, ok := servers[0].notes.Get("last"); !ok {
			t.Error("the server lacks the device's last write")
		}
	})
}

// A live message shows only the hybrid clock, which the device itself has pushed ahead.
func TestBusyServerConfirmsNoEarlyExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, servers := startRightServers(t, 2)
		writer := joinWithClock(t, c, gossip.Config{Name: "writer"}, 0)
		writer.addSessions(5 * time.Minute)
		fixture.Must(t, writer.Leave(t.Context()))
		device := startSkewedDevice(t, gossip.Config{Name: "device", DeadMargin: 1}, 8*time.Minute)
		device.stayConnected(servers[0].Node, true)

		for i := range 600 {
			fixture.Must(t, servers[0].notes.Set(t.Context(), "count", fmt.Sprint(i)))
			time.Sleep(300 * time.Millisecond)
		}

		servers[0].wantSessions(clockSessions)
		if n := device.Status().Stats.Collected; n >= clockSessions {
			t.Errorf("the device has collected %d updates before the sessions expired", n)
		}
	})
}

// joinGroup returns the node's copy of a group.
func (n *clockNode) joinGroup() *clockNode {
	host, err := group.Open(n.t.Context(), n.Node, "")
	fixture.Must(n.t, err)
	g, err := host.Join(n.t.Context(), "group", group.Config{})
	fixture.Must(n.t, err)

	member := &clockNode{Node: g.Node, t: n.t}
	fixture.Must(n.t, g.Attach("sessions", &member.sessions))
	fixture.Must(n.t, g.Attach("notes", &member.notes))
	return member
}

// A device that syncs only a group never adopts the servers' time, whether it is slow or fast.
func TestSkewedGroupClientAllowsCollection(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, ahead := range []time.Duration{-time.Hour, time.Hour} {
		t.Run(ahead.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, parents := startRightServers(t, 2)
				server := parents[0].joinGroup()
				parents[1].joinGroup()
				server.addSessions(24 * time.Hour)

				device := startSkewedDevice(t, gossip.Config{Name: "device"}, ahead).joinGroup()
				fixture.Must(t, device.notes.Set(t.Context(), "device", "note"))
				device.stayConnected(server.Node, true)
				time.Sleep(12 * time.Minute)

				fixture.Must(t, server.notes.Delete(t.Context(), "device"))
				time.Sleep(2 * time.Minute)
				server.wantCollected(1)
			})
		})
	}
}

// The limit on safe times must not delay the servers, or stop a client whose clock is right.
func TestCollectionWithTTLsAfterFutureWrite(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, ahead := range []time.Duration{8 * time.Minute, 365 * 24 * time.Hour} {
		t.Run(ahead.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, servers := startRightServers(t, 3)
				servers[0].addSessions(time.Hour)
				startSkewedDevice(t, gossip.Config{Name: "fast"}, ahead).stayConnected(servers[0].Node, true)
				right := startSkewedDevice(t, gossip.Config{Name: "right"}, 0)
				right.stayConnected(servers[1].Node, true)
				time.Sleep(time.Minute)

				fixture.Must(t, servers[0].notes.Delete(t.Context(), "fast"))
				time.Sleep(time.Minute)
				for _, s := range servers {
					s.wantCollected(1)
				}
				if ahead > 10*time.Minute { // otherwise the client waits for the lead to pass
					right.wantCollected(1)
				}
			})
		})
	}
}
