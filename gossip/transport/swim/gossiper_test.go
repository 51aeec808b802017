//go:build long || race

package swim_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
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

// A node that joins a settled cluster gossips only about itself, and soon stops exchanging lists.
func TestNewcomerSendsLittle(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		var seeds []string
		config := func(name string) swim.Config {
			cfg := swim.Config{Name: name, Bind: "127.0.0.1:0", Join: seeds, PushPullInterval: 1000 * time.Hour}
			setProbeInterval(&cfg, 1000*time.Hour)
			return nw.attach(cfg)
		}
		seeds = []string{start(t, config("seed")).Addr()}
		for i := range 6 {
			start(t, config(fmt.Sprint("n", i)))
		}
		time.Sleep(10 * time.Second)

		var lists atomic.Int64 // without probes and links, each dial is an exchange of lists
		cfg := config("newcomer")
		testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			lists.Add(1)
			return nw.Dial(ctx, addr)
		}
		newcomer := start(t, cfg)
		time.Sleep(time.Minute)
		// It sends its announcement about 15 times. The other seven would add 56 copies.
		if got, limit := newcomer.Counters()["udp_bytes_out"], uint64(4000); got > limit {
			t.Errorf("the newcomer gossiped %d bytes, want at most %d", got, limit)
		}
		if got, limit := lists.Load(), int64(3); got > limit {
			t.Errorf("the newcomer exchanged lists %d times, want at most %d", got, limit)
		}
	})
}

// The seeds of a newcomer may not know each other, as when one has restarted without seeds. The
// members that each one lists are then news to the other.
func TestNewcomerIntroducesItsSeeds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		const interval = 50 * time.Millisecond // far less than the time until the next member list
		config := func(name string, seeds ...string) swim.Config {
			return nw.attach(swim.Config{Name: name, Bind: "127.0.0.1:0", Join: seeds, GossipInterval: interval})
		}
		seed := start(t, config("seed"))
		member := start(t, config("member", seed.Addr()))
		loner := start(t, config("loner"))
		time.Sleep(time.Minute)

		cfg := config("newcomer", seed.Addr(), loner.Addr())
		testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			time.Sleep(time.Millisecond) // so that the two exchanges overlap
			return nw.Dial(ctx, addr)
		}
		start(t, cfg)
		time.Sleep(2 * interval) // with three peers, one round reaches all
		for _, n := range []*testNode{seed, member, loner} {
			if got := liveNames(n); len(got) != 4 {
				t.Errorf("after two rounds, the node at %s lists %q, want all four nodes", n.Addr(), got)
			}
		}
	})
}
