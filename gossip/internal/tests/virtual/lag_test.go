//go:build long || race

package virtual

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A node whose line carries a quarter of the writes shows that it is behind, and so do its peers. A node
// that is only distant is not reported.
func TestLagIsReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: 10 * time.Millisecond}})
		net.SetBandwidth("slow", 1e6)
		for _, name := range []string{"a", "b", "slow"} {
			net.SetLink(name, "far", memnet.Faults{MinDelay: 300 * time.Millisecond})
			net.SetLink("far", name, memnet.Faults{MinDelay: 300 * time.Millisecond})
		}
		registry := prometheus.NewPedanticRegistry()
		var log fixture.Log
		start := func(name string) *fixture.Node {
			return fixture.Start(t, net, name, fixture.Metrics(registry), log.Use, func(c *gossip.Config) { c.Flow = gossip.FlowOff })
		}
		a, b, far, slow := start("a"), start("b"), start("far"), start("slow")
		time.Sleep(5 * time.Second)
		const writes = 1500
		value := strings.Repeat("v", 10_000)
		for i := range writes {
			a.Set(t, fmt.Sprint(i), value)
			time.Sleep(20 * time.Millisecond)
		}

		// A peer's estimate is as old as its latest exchange with the slow node, whose line delays those too.
		versions := float64(writes - slow.Map.Len())
		seconds := versions * 0.02
		check := func(what string, least, gotVersions, gotSeconds float64) {
			t.Helper()
			if gotVersions < versions*least || gotVersions > versions*1.1 || gotSeconds < seconds*least || gotSeconds > seconds*1.1 {
				t.Errorf("%s: %v versions and %.1f s, want %v to 1.1 times %v and %.1f", what, gotVersions, gotSeconds, least, versions, seconds)
			}
		}
		own := slow.Status().Lag
		check("Lag of slow", 0.6, float64(own.Versions), own.Time.Seconds())
		check("metrics of slow", 0.6, fixture.Sum(t, registry, "scuttlebutt_lag_versions", `node="slow"`), fixture.Sum(t, registry, "scuttlebutt_lag_seconds", `node="slow"`))
		check("metrics of a", 0.15,
			fixture.Sum(t, registry, "scuttlebutt_peer_lag_versions", `node="a"`, `peer="slow"`),
			fixture.Sum(t, registry, "scuttlebutt_peer_lag_seconds", `node="a"`, `peer="slow"`))
		for _, n := range []*fixture.Node{a, b, far} {
			s := n.Status()
			if len(s.LaggingPeers) != 1 || s.LaggingPeers[0].Name != "slow" || s.Lag.Time > 5*time.Second {
				t.Fatalf("%s: Lag = %+v and LaggingPeers = %+v, want only slow to be behind", n.Name, s.Lag, s.LaggingPeers)
			}
			lag := s.LaggingPeers[0].Lag
			check("LaggingPeers of "+n.Name, 0.15, float64(lag.Versions), lag.Time.Seconds())
		}

		net.SetBandwidth("slow", 0)
		fixture.Eventually(t, 10*time.Minute, "no node reports a lag", fixture.All([]*fixture.Node{a, b, far, slow}, func(n *fixture.Node) bool {
			s := n.Status()
			return n.Map.Len() == writes && s.Lag == gossip.Lag{} && s.LaggingPeers == nil
		}))
		if lines := log.Lines(unreachableWarning); len(lines) > 0 {
			t.Errorf("got warnings %q", lines)
		}
	})
}

// The status, the members, and the views show the zones, and the metrics count exactly the bytes that
// cross their borders.
func TestZonesAreReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		registry := prometheus.NewPedanticRegistry()
		zones := map[string]string{"a": "east", "b": "east", "c": "west", "d": ""}
		nodes := map[string]*fixture.Node{}
		for name, zone := range zones {
			nodes[name] = fixture.Start(t, net, name, fixture.Metrics(registry), func(c *gossip.Config) { c.Zone = zone })
		}
		time.Sleep(5 * time.Second)
		views := nodes["a"].Views(t.Context())
		for i, m := range nodes["a"].Members() {
			want := zones[m.Name]
			info := fixture.Sum(t, registry, "scuttlebutt_zone_info", fmt.Sprintf("node=%q", m.Name), fmt.Sprintf("zone=%q", want))
			if got := nodes[m.Name].Status().Zone; got != want || m.Zone != want || views[i].Zone != want || info != 1 {
				t.Errorf("zone of %s: status %q, member %q, view %q, metric %v; want %q", m.Name, got, m.Zone, views[i].Zone, info, want)
			}
		}

		series := func(node, direction string) string {
			return fmt.Sprintf("scuttlebutt_cross_zone_bytes_total{direction=%q,node=%q}", direction, node)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		want := fixture.Scrape(t, registry)
		net.Tap(func(from, to string, _ transport.Channel, msg []byte) {
			if zones[from] != zones[to] {
				want[series(from, "sent")] += float64(len(msg))
				want[series(to, "received")] += float64(len(msg))
			}
		})
		nodes["a"].Set(t, "k", strings.Repeat("v", 5000))
		time.Sleep(10 * time.Second)
		synctest.Wait()
		net.Tap(nil)
		got := fixture.Scrape(t, registry)
		for name := range zones {
			for _, s := range []string{series(name, "sent"), series(name, "received")} {
				if got[s] != want[s] || got[s] == 0 {
					t.Errorf("%s = %v, want %v", s, got[s], want[s])
				}
			}
		}
	})
}
