//go:build long || race

package virtual

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
)

// regionalName returns the name of the i-th node. Its first letter is its region.
func regionalName(i int) string { return fmt.Sprintf("%c%d", 'a'+i%3, i/3) }

// newRegions returns a network for n nodes in three distant regions.
func newRegions(n int) *memnet.Network {
	rttMillis := [3][3]int{{1, 60, 140}, {60, 1, 200}, {140, 200, 1}}
	net := memnet.New(memnet.Config{Seed: 1})
	for from := range n {
		for to := range n {
			rtt := time.Duration(rttMillis[from%3][to%3]) * time.Millisecond
			net.SetLink(regionalName(from), regionalName(to), memnet.Faults{MinDelay: rtt / 2})
		}
	}
	return net
}

// startRegional starts the i-th node, with its region as its zone.
func startRegional(t *testing.T, net *memnet.Network, i int) *fixture.Node {
	name := regionalName(i)
	return fixture.Start(t, net, name, func(c *gossip.Config) { c.Zone = name[:1] })
}

// Counting rounds and each writer's first update, an update crosses between three zones at most
// three times, and takes about as long as on the direct path.
func TestZoneCrossings(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		size := fixture.Size(18, 48)
		net := newRegions(size)
		var nodes []*fixture.Node
		for i := range size {
			nodes = append(nodes, startRegional(t, net, i))
		}
		time.Sleep(10 * time.Second)
		var crossings atomic.Int64
		codec := wire.New("scuttlebutt")
		net.Tap(func(from, to string, _ transport.Channel, msg []byte) {
			if from[0] == to[0] {
				return
			}
			if m, err := codec.Decode(slices.Clone(msg)); err == nil {
				for _, b := range m.Batches {
					crossings.Add(int64(len(b.Updates)))
				}
			}
		})
		const writes, pause, farthest = 150, 20 * time.Millisecond, 6 // in pauses
		for i := range writes + farthest {
			writer := nodes[i%size]
			if i < writes {
				writer.Set(t, fmt.Sprint(i), "v")
			}
			time.Sleep(pause)
			for _, n := range nodes {
				if i < writes && n.Name[0] == writer.Name[0] && !n.Has(fmt.Sprint(i), "v")() {
					t.Fatalf("%s lacks write %d of %s after %v", n.Name, i, writer.Name, pause)
				}
				if old := i + 1 - farthest; old >= 0 && old < writes && !n.Has(fmt.Sprint(old), "v")() {
					t.Fatalf("%s lacks write %d after %v", n.Name, old, farthest*pause)
				}
			}
		}
		net.Tap(nil)
		got := float64(crossings.Load()) / writes
		t.Logf("%.2f crossings per update", got)
		if got < 2 || got > 3 {
			t.Errorf("got %.2f crossings per update, want 2 to 3", got)
		}
	})
}

// Writes spread and are confirmed when a firewall separates two zones, blocks some of a zone's bridges,
// or separates two nodes within a zone.
func TestZonesBehindFirewall(t *testing.T) {
	t.Parallel()
	for name, blocked := range map[string]func(from, to string) bool{
		"two zones are cut off from each other": func(from, to string) bool { return from[0] == 'a' && to[0] == 'c' },
		"only one node of a zone has an uplink": func(from, to string) bool { return from[0] == 'a' && to[0] != 'a' && from != "a1" },
		"a pair is cut within a zone":           func(from, to string) bool { return from == "a0" && to == "a2" },
	} {
		for _, when := range []string{"before the start", "later"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					const size = 9
					var rules []string
					for i := range size * size {
						if from, to := regionalName(i/size), regionalName(i%size); blocked(from, to) {
							rules = append(rules, from+"-"+to)
						}
					}
					w := newFirewalledNet(t, time.Millisecond)
					if when != "later" {
						w.block(rules...)
					}
					for i := range size {
						w.start(regionalName(i), func(c *gossip.Config) { c.Zone = c.Name[:1] })
					}
					time.Sleep(5 * time.Second)
					w.block(rules...)
					for i := range size {
						w.confirm(regionalName(i), "first", 5*time.Second)
						w.confirm(regionalName(i), "second", 5*time.Second)
					}
				})
			})
		}
	}
}
