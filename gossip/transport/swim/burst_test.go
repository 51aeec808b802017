//go:build long

package swim_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// When two clusters merge, each node has a burst of new members. All nodes learn of them without a periodic
// exchange, and gossip about only some of them.
func TestBurstOfMembers(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cluster := func(prefix string, size int) (nodes []*testNode) {
			var seeds []string
			for i := range size {
				cfg := swim.Config{Name: fmt.Sprint(prefix, i), Bind: "127.0.0.1:0", Join: seeds, PushPullInterval: 1000 * time.Hour}
				setProbeInterval(&cfg, time.Hour)
				nodes = append(nodes, start(t, nw.attach(cfg)))
				seeds = []string{nodes[0].Addr()}
			}
			return nodes
		}
		checkComplete := func(nodes []*testNode) {
			t.Helper()
			for i, n := range nodes {
				if got := len(liveNames(n)); got != len(nodes) {
					t.Fatalf("node %d lists %d members, want %d", i, got, len(nodes))
				}
			}
		}
		large, small := cluster("a", 90), cluster("b", 20)
		time.Sleep(30 * time.Second)
		checkComplete(large)
		var sent int
		for _, n := range large {
			sent += int(n.Counters()["udp_bytes_out"])
		}
		// Gossip about all members takes about 120 kB.
		if got, limit := sent/len(large), 100_000; got > limit {
			t.Errorf("the average node gossiped %d bytes, want at most %d", got, limit)
		}

		if _, err := small[1].Join(t.Context(), large[1].Addr()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		checkComplete(slices.Concat(large, small))
	})
}

// Gossip keeps up with ten joins per second, so the nodes need few member lists.
func TestStaggeredStartExchangesFewLists(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		const size, maxPerNode = 50, 5
		var dials atomic.Int64 // without probes and links, each is an exchange of lists
		var nodes []*testNode
		var seeds []string
		for i := range size {
			cfg := nw.attach(swim.Config{Name: fmt.Sprint("n", i), Bind: "127.0.0.1:0", Join: seeds, PushPullInterval: 1000 * time.Hour})
			setProbeInterval(&cfg, time.Hour)
			testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				dials.Add(1)
				return nw.Dial(ctx, addr)
			}
			nodes = append(nodes, start(t, cfg))
			seeds = []string{nodes[0].Addr()}
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(3 * time.Second)
		if got := dials.Load(); got > size*maxPerNode {
			t.Errorf("%d nodes exchanged lists %d times, want at most %d per node", size, got, maxPerNode)
		}

		time.Sleep(20 * time.Second)
		for i, n := range nodes {
			if got := len(liveNames(n)); got != size {
				t.Errorf("node %d lists %d members, want %d", i, got, size)
			}
		}
	})
}
