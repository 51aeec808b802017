//go:build long

package engine

import (
	"testing"
	"time"
)

// A catch-up that brings nothing new has only repeated what the link delivered. Asking again would
// repeat the link's next updates too.
func TestFirstBridgeAsksAgainOnlyAfterNewUpdates(t *testing.T) {
	for name, fresh := range map[string]uint64{"new updates": 1, "only copies": 0} {
		t.Run(name, func(t *testing.T) {
			n := newResyncFixture(t, Config{Zone: "b"})
			n.SetZone(n.peer.name, "a")
			neighbor := "n"
			for n.peers.zones.compare(neighbor, n.peers.selfName) < 0 {
				neighbor += "n" // until it ranks after this node
			}
			n.SetPeer(n.now, neighbor, PeerAlive)
			n.SetZone(neighbor, "b")

			n.zoneWait.open(n.now.Add(time.Minute))
			n.catchup.start(n.now, n.peer, &exchange{peer: n.peer})
			n.catchup.race.onPush(fresh, 1)
			n.scoreRace(n.now)
			n.catchup.end(completed)

			var out Output
			n.retryRemoteOffer(n.now.Add(n.cfg.Interval), &out)
			if got, want := len(out.Send) > 0, fresh > 0; got != want {
				t.Errorf("asks again: %t, want %t", got, want)
			}
		})
	}
}
