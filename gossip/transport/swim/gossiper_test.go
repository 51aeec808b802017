package swim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// Without probes and member lists, gossip alone carries a change at once, and stops afterward.
func TestGossipSpreadsNews(t *testing.T) {
	t.Parallel()
	for name, secure := range map[string]func(*swim.Config){
		"plain":        func(*swim.Config) {},
		"key":          func(c *swim.Config) { c.Key = []byte("0123456789abcdef") },
		"certificates": withCertificate,
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(t *testing.T, nw network) {
				const interval = 50 * time.Millisecond // far less than the time between sweeps
				var nodes []*testNode
				var seeds []string
				for i := range 4 { // so that one round reaches all
					cfg := swim.Config{
						Name: fmt.Sprint("n", i), Bind: "127.0.0.1:0", Join: seeds,
						GossipInterval: interval, PushPullInterval: 1000 * time.Hour,
					}
					setProbeInterval(&cfg, 1000*time.Hour)
					secure(&cfg)
					nodes = append(nodes, start(t, nw.attach(cfg)))
					seeds = []string{nodes[0].Addr()}
				}
				sent := func() (bytes uint64) {
					for _, n := range nodes {
						bytes += n.Counters()["udp_bytes_out"]
					}
					return bytes
				}

				for _, zone := range []string{"east", "west"} {
					time.Sleep(5 * time.Second)
					before := sent()
					time.Sleep(5 * time.Second)
					if got := sent() - before; got > 0 {
						t.Errorf("idle nodes gossiped %d bytes, want 0", got)
					}

					if err := nodes[0].SetZone(zone); err != nil {
						t.Fatal(err)
					}
					time.Sleep(interval + 10*time.Millisecond)
					for i, n := range nodes {
						list, _ := n.Members()
						if !slices.ContainsFunc(list, func(m transport.Member) bool { return m.Zone == zone }) {
							t.Errorf("after one round, node %d lists %+v, want n0 in zone %s", i, list, zone)
						}
					}
				}
			})
		})
	}
}
