//go:build long || race

package scenarios

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// One write from a fast device puts the server's timestamps ahead, by less or by more than the TTL.
func TestRewriteKeepsExpiryAfterFutureWrite(t *testing.T) {
	for _, ahead := range []time.Duration{30 * time.Second, time.Hour} {
		t.Run(ahead.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, servers := startRightServers(t, 2)
				server := servers[0]
				device := startSkewedDevice(t, gossip.Config{Name: "device"}, ahead)
				device.syncOnce(server.Node, gossip.SyncConfig{}, time.Minute)

				server.addSessions(time.Minute)
				for i := range clockSessions {
					fixture.Must(t, server.sessions.CompareAndSet(t.Context(), fmt.Sprint(i), "session", "changed"))
				}

				time.Sleep(58 * time.Second)
				for _, s := range servers {
					s.wantSessions(clockSessions)
				}

				time.Sleep(4 * time.Second)
				for _, s := range servers {
					s.wantSessions(0)
				}
			})
		})
	}
}

// Two of three members restart, so neither can tell whose clock is wrong. The second adopts the
// time of the first, and writes to a group.
func TestGroupTTLBesideSlowClock(t *testing.T) {
	for _, order := range [][2]string{{"a", "slow"}, {"slow", "a"}} {
		t.Run(order[1]+" writes", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := gossiptest.Start(t)
				dirs := map[string]string{"a": t.TempDir(), "b": t.TempDir(), "slow": t.TempDir()}
				ahead := map[string]time.Duration{"slow": -5 * time.Minute}
				join := func(name string) *clockNode {
					n := joinWithClock(t, c, gossip.Config{Name: name, Dir: dirs[name]}, ahead[name])
					fixture.Must(t, n.notes.Set(t.Context(), name, "note"))
					return n
				}
				before := []*clockNode{join("a"), join("b"), join("slow")}
				c.Agree()
				for _, n := range before {
					fixture.Must(t, n.Close())
				}

				reader := join(order[0]).joinGroup()
				writer := join(order[1]).joinGroup()
				time.Sleep(10 * time.Second)
				writer.addSessions(time.Minute)
				end := time.Now().Add(time.Minute)

				join("b")
				time.Sleep(time.Until(end) - 2*time.Second)
				reader.wantSessions(clockSessions)
				writer.wantSessions(clockSessions)

				time.Sleep(4 * time.Second)
				reader.wantSessions(0)
				writer.wantSessions(0)
			})
		})
	}
}

// The TTLs are shorter than the difference between the clocks, and either clock may be wrong.
func TestClientAheadOfLoneServer(t *testing.T) {
	for name, tc := range map[string]struct{ server, device time.Duration }{
		"fast device":      {device: time.Minute},
		"very fast device": {device: 24 * time.Hour},
		"slow server":      {server: -time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := startSkewedDevice(t, gossip.Config{Name: "server"}, tc.server)
				device := startSkewedDevice(t, gossip.Config{Name: "device"}, tc.device)

				// The device shows the server's values for their whole TTL.
				server.addSessions(10 * time.Second)
				stop := device.stayConnected(server.Node, true)
				time.Sleep(8 * time.Second)
				device.wantSessions(clockSessions)
				time.Sleep(4 * time.Second)
				device.wantSessions(0)

				// Its own values outlast the stream.
				device.addSessions(10 * time.Second)
				time.Sleep(time.Second)
				stop()
				time.Sleep(7 * time.Second)
				device.wantSessions(clockSessions)
				server.wantSessions(clockSessions)
			})
		})
	}
}
