//go:build long || race

package scenarios

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// wantCause checks how n explains a session on target, and that Get agrees. It returns the text.
func (n *clockNode) wantCause(target *clockNode, key string, want gossip.Cause) string {
	n.t.Helper()
	why, err := n.Explain(n.t.Context(), "sessions", key, target.Status().Self.Node)
	fixture.Must(n.t, err)
	if why.Cause != want {
		n.t.Errorf("key %q: got cause %q (%s), want %q", key, why.Cause, why, want)
	}
	if _, isShown := target.sessions.Get(key); isShown != (want == gossip.CauseShown) {
		n.t.Errorf("key %q: Get returns %v, which contradicts the cause %q", key, isShown, want)
	}
	return why.Text
}

func TestExplainEarlyExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, servers := startRightServers(t, 2)
		asker := servers[0]
		cfg := gossip.Config{Name: "fast", Dir: t.TempDir()}
		fast := joinWithClock(t, c, cfg, 0)
		asker.addSessions(time.Hour)
		c.Agree()

		// The node expires the sessions before its peers outvote its clock.
		c.Partition([]string{"server0", "server1"}, []string{"fast"})
		fixture.Must(t, fast.Close())
		fast = joinWithClock(t, c, cfg, 2*time.Hour)
		time.Sleep(10 * time.Second)
		c.Heal()
		time.Sleep(time.Minute)

		fixture.Must(t, asker.sessions.SetTTL(t.Context(), "short", "v", 15*time.Minute))
		fixture.Must(t, asker.sessions.SetTTL(t.Context(), "long", "v", 90*time.Minute))
		time.Sleep(10 * time.Second)
		asker.wantCause(fast, "long", gossip.CauseShown)
		fast.wantCause(fast, "0", gossip.CauseClock)
		fast.wantCause(asker, "0", gossip.CauseShown)
		if text := asker.wantCause(fast, "short", gossip.CauseClock); !strings.Contains(text, "restart fast") {
			t.Errorf("got %q, want the advice to restart the node", text)
		}

		// The advice works.
		fixture.Must(t, fast.Close())
		fast = joinWithClock(t, c, cfg, 0)
		time.Sleep(10 * time.Second)
		asker.wantCause(fast, "short", gossip.CauseShown)
	})
}

// By the device's own cluster time, the sessions have expired from the start.
func TestExplainAheadOfLoneServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := startSkewedDevice(t, gossip.Config{Name: "server"}, 0)
		device := startSkewedDevice(t, gossip.Config{Name: "device"}, time.Minute)
		server.addSessions(10 * time.Second)
		device.stayConnected(server.Node, true)

		time.Sleep(8 * time.Second)
		device.wantCause(device, "0", gossip.CauseShown)
		time.Sleep(3 * time.Second)
		device.wantCause(device, "0", gossip.CauseExpired)
	})
}
