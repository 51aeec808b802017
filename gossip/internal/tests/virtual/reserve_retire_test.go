//go:build long || race

package virtual

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// RetireUnreachable retires the server c, but not its offline client, whose earlier write still
// loses to a delete.
func TestRetireUnreachableSparesClients(t *testing.T) {
	poll := func(c *holdCluster, server string, device *fixture.Node) {
		errs, _ := connect(c.t.Context(), c.nodes[server], gossip.SyncConfig{Client: true}, device, gossip.SyncConfig{}, 0)
		awaitSync(c.t, errs)
	}
	crashWhileServing := func(c *holdCluster, device *fixture.Node) {
		ctx, cancel := context.WithCancel(c.t.Context())
		errs, _ := connect(ctx, c.nodes["c"], gossip.SyncConfig{Live: true, Client: true}, device, gossip.SyncConfig{Live: true}, 0)
		device.Set(c.t, "seen", "v")
		time.Sleep(time.Minute)

		c.net.Crash("c") // first, so that the end of the stream cannot spread
		_ = c.nodes["c"].Crash()
		delete(c.nodes, "c")
		cancel()
		<-errs
		<-errs
	}

	for name, loseServer := range map[string]func(*holdCluster, *fixture.Node){
		"leaves with its directory": func(c *holdCluster, device *fixture.Node) {
			poll(c, "c", device)
			c.leave("c")
		},
		"crashes during the first stream": crashWhileServing,
		"crashes during a later stream": func(c *holdCluster, device *fixture.Node) {
			poll(c, "a", device)
			crashWhileServing(c, device)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newJobCluster(t, "abc", ownDirs(t))
				device := fixture.StartAlone(t, "device")
				loseServer(c, device)
				time.Sleep(pastRemoval)

				retired, err := c.nodes["a"].RetireUnreachable(t.Context())
				if err != nil || !slices.Equal(retired, []string{"c"}) {
					t.Errorf("RetireUnreachable = %q, %v; want only c", retired, err)
				}

				c.nodes["device"] = device
				c.writeThenDelete("device", "a")
				time.Sleep(pastRemoval)
				c.mustOnlyReserveFor("b", "device")
				poll(c, "b", device)
				c.mustStayDeletedAfter(0)
			})
		})
	}
}
