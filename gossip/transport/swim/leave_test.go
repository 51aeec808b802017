package swim_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/internal/testenv"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// attempts is how often each scenario runs. Peers are told in random order, and every attempt
// must be prompt.
const attempts = 5

// roundTrips is enough virtual time for many exchanges, and is shorter than every timeout.
const roundTrips = 100 * testenv.Latency

// TestLeaveTogether: nodes that leave at the same moment, some or all of them, do
// not wait for each other, and who stays hears of all.
func TestLeaveTogether(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ nodes, leave int }{{2, 1}, {2, 2}, {3, 2}, {5, 5}, {8, 4}} {
		t.Run(fmt.Sprintf("%d of %d", tt.leave, tt.nodes), func(t *testing.T) {
			t.Parallel()
			for range attempts {
				virtual(t, func(t *testing.T, nw network) {
					if took := leaveTogether(t, nw, tt.nodes, tt.leave); took > roundTrips {
						t.Errorf("leaving took %v, want at most %v", took, roundTrips)
					}
				})
			}
		})
	}
}

// leaveTogether starts nodes, has some leave, and returns how long the slowest
// takes.
func leaveTogether(t *testing.T, nw network, size, leave int) time.Duration {
	t.Helper()
	var nodes []*swim.Transport
	for i := range size {
		cfg := swim.Config{Name: fmt.Sprint("n", i), Bind: "127.0.0.1:0", PushPullInterval: time.Second}
		if i > 0 {
			cfg.Join = []string{nodes[0].Addr()}
		}
		nodes = append(nodes, start(t, nw.attach(cfg)))
	}
	for _, tr := range nodes {
		for i := range nodes {
			await(t, tr, fmt.Sprint("n", i), transport.Alive)
		}
	}
	var wg sync.WaitGroup
	begin := time.Now()
	for _, tr := range nodes[:leave] {
		wg.Go(func() { _ = tr.Close(context.Background()) })
	}
	wg.Wait()
	took := time.Since(begin)
	for _, tr := range nodes[leave:] {
		for i := range leave {
			await(t, tr, fmt.Sprint("n", i), transport.Left)
		}
	}
	return took
}

// TestLeaveWithSilentPeer: who does not answer holds up nobody who leaves, once
// somebody else has.
func TestLeaveWithSilentPeer(t *testing.T) {
	t.Parallel()
	for range attempts {
		virtual(t, func(t *testing.T, nw network) {
			silent := nw.silent()
			a := start(t, nw.config("a"))
			b := start(t, nw.config("b", a.Addr()))
			cfg := nw.config("c", a.Addr())
			cfg.TCPTimeout = 10 * time.Second
			c := start(t, cfg)
			await(t, c, "a", transport.Alive)
			await(t, c, "b", transport.Alive)
			await(t, b, "c", transport.Alive)
			c.Route(func(addr string) string {
				if addr == b.Addr() {
					return silent
				}
				return addr
			})
			begin := time.Now()
			_ = c.Close(context.Background())
			// Once a has answered, b gets one more ProbeTimeout.
			if took, want := time.Since(begin), cfg.ProbeTimeout+roundTrips; took > want {
				t.Errorf("leaving took %v, want at most %v", took, want)
			}
			await(t, a, "c", transport.Left)
			await(t, b, "c", transport.Left)
		})
	}
}
