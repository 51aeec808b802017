//go:build long

package network

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// Writes in either direction arrive soon after a firewall has silently dropped the open connections.
func TestFirewallDropsLinks(t *testing.T) {
	t.Parallel()
	var nodes []*fixture.Node
	var walls []*firewall
	var seeds []string
	for _, name := range []string{"a", "b"} {
		wall, bind := newFirewall(t)
		n := listenWith(t, swim.Config{
			Name: name, Cluster: "scuttlebutt", Bind: bind, Advertise: wall.addr, Join: seeds,
			TCPTimeout: time.Second, // a tenth of the default
		})
		nodes, walls, seeds = append(nodes, n), append(walls, wall), append(seeds, wall.addr)
	}
	for i, writer := range nodes {
		awaitLinks(t, nodes)
		for _, w := range walls {
			w.drop()
		}
		writer.Set(t, writer.Name, "v")
		testutil.Eventually(t, "the other node has the write of "+writer.Name, nodes[1-i].Has(writer.Name, "v"))
	}
}

// A peer that stops reading does not delay the others, and no backlog builds up for it. It catches up
// when it reads again.
func TestLivePeerStopsReading(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	const writes, keys = 20_000, 1000
	nodes := startMesh(t, 3, func(c *gossip.Config) { c.Flow = gossip.FlowOff })
	tr := newPausable(startSwim(t, swim.Config{
		Name: "paused", Cluster: "scuttlebutt", Bind: testutil.Loopback() + ":0", Key: clusterKey, Join: []string{nodes[0].Addr()},
	}))
	paused := fixture.Listen(t, "paused", fixture.Transport(tr), rareRounds)
	awaitLinks(t, append(nodes, paused))

	tr.pause <- true
	var key, value string
	padding := string(make([]byte, 200))
	for i := range writes {
		key, value = fmt.Sprint(i%keys), fmt.Sprint(i)+padding
		nodes[0].Set(t, key, value)
	}
	testutil.Eventually(t, "another node has the last write", nodes[1].Has(key, value))
	if paused.Has(key, value)() {
		t.Error("the last write arrived while the node was paused")
	}
	tr.pause <- false
	testutil.Eventually(t, "the resumed node has the last write", paused.Has(key, value))
	if n := paused.Status().Stats.LiveApplied; n > writes/2 {
		t.Errorf("%d live updates were applied, want at most %d because most were superseded", n, writes/2)
	}
}
