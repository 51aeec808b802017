//go:build long

package overload

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// One node writes faster than the line of a new member or device, which thus never has all of its
// updates. Synced, Confirm, and Sync must still return, because they need only the updates that
// existed when they began.
func TestCatchUpPassesBusyWriter(t *testing.T) {
	for name, m := range map[string]mix{
		"inserts":    {inserts: 1},
		"overwrites": {inserts: 1, overwrites: 1},
	} {
		s := scenario{
			seed: *firstSeed, zones: []int{3}, capacity: mbit, load: 2.5, delay: 10 * time.Millisecond,
			writers: 1, size: 16 * kB, mix: m,
		}
		runParallel(t, name+", member", s, func(t *testing.T, c *cluster) {
			ctx, quiet := c.startBusyWriter()
			newName := c.names[0][3]
			c.net.SetBandwidth(newName, 8*mbit)
			c.addMember(newName)
			n := c.members[3]

			fixture.Must(t, n.Synced(ctx))
			checkFlag(t, n, "early")
			fixture.Must(t, quiet.data.Set(ctx, "flag", "late"))
			fixture.Must(t, quiet.Confirm(ctx, gossip.All))
			checkFlag(t, n, "late")
		})
		runParallel(t, name+", device", s, func(t *testing.T, c *cluster) {
			ctx, _ := c.startBusyWriter()
			device := c.newDevice("device")
			fixture.Must(t, c.syncDevice(ctx, device, c.members[2], false))
			checkFlag(t, device, "early")
		})
	}
}

// A server relays another node's writes to a device, where they use half of the line.
func TestDeviceCatchesUpBesideLiveUpdates(t *testing.T) {
	s := scenario{
		seed: *firstSeed, zones: []int{3}, capacity: 20 * mbit, load: 0.5, delay: 20 * time.Millisecond,
		writers: 1, size: 25 * kB, mix: mix{inserts: 1},
	}
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, s)
		c.startLoad(c.members[:1])
		c.addLiveDevice(c.members[1])

		// One copy of the backlog takes as long as the warm-up.
		time.Sleep(warmUp * 13 / 10)
		if got := c.worstStaleness(c.devices, steadyTime); got > slack {
			t.Errorf("the device is up to %v behind, want at most %v", got, slack)
		}
	})
}

// A value is too large for a live message, and is written after the bridge has begun a catch-up
// that will never end.
func TestLargeWritePassesEndlessCatchUp(t *testing.T) {
	s := twoZones(3, 3, outage, 10*time.Second)
	s.load = 1.5
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, s)
		c.startWriter(c.members[0], c.mix, math.MaxInt, c.pause())
		c.causeEvent()
		time.Sleep(5 * time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second)
		defer cancel()
		quiet := c.members[1]
		fixture.Must(t, quiet.data.Set(ctx, "large", strings.Repeat("v", 600*kB)))
		fixture.Must(t, quiet.Confirm(ctx, gossip.All))
		for _, n := range c.members {
			if value, _ := n.data.Get("large"); len(value) != 600*kB {
				t.Errorf("on %s, the value has %d bytes, want %d", n.name, len(value), 600*kB)
			}
		}
	})
}

// startBusyWriter lifts the members' limits, and starts the load on one of them. Later it sets a
// flag on another, which it returns along with the context for the test's calls.
func (c *cluster) startBusyWriter() (context.Context, *node) {
	c.setCapacity(0)
	c.startWriter(c.members[0], c.mix, math.MaxInt, c.pause())
	time.Sleep(warmUp)

	ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Minute)
	c.t.Cleanup(cancel)
	quiet := c.members[1]
	fixture.Must(c.t, quiet.data.Set(ctx, "flag", "early"))
	fixture.Must(c.t, quiet.Confirm(ctx, gossip.All))
	return ctx, quiet
}

func checkFlag(t *testing.T, n *node, want string) {
	t.Helper()
	if got, _ := n.data.Get("flag"); got != want {
		t.Errorf("on %s, the flag is %q, want %q", n.name, got, want)
	}
}
