//go:build long

package network

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// A member keeps requesting the whole state and never reads it. The messages queued for it are
// bounded, and are eventually dropped and counted. Other members are not delayed.
func TestMemberThatDoesNotRead(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, testMemberThatDoesNotRead)
}

// Clients send one byte per second, and reconnect when they are closed. They stall before the
// label, after it, or in an exchange of member lists. Whether or not they exceed the connection
// limit, the cluster keeps working and a new node can join.
func TestSlowConnections(t *testing.T) {
	t.Parallel()
	const maxConns = 32
	for _, tt := range []struct {
		name    string
		each    int // connections to each node
		counter string
		least   float64
	}{
		{"more than fit", 3 * maxConns, "evicted_connections", 4 * 2 * maxConns},
		{"fewer than fit", maxConns / 2, "reject_stalled", 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			testutil.Subprocess(t, func(t *testing.T) {
				c := startCluster(t, 4, func(cfg *swim.Config) { cfg.MaxConns = maxConns })
				before, startHeap := c.converge(), fixture.LiveHeap()
				label := "\xf4\x0bscuttlebutt"
				startSlowClients(t, c, tt.each, []slowClient{
					{"", label}, {label + "\x06", "\xdf\x00\x00\x00"}, {label + "\x08", "\xdf\x00\x00\x00"},
				})
				testutil.Eventually(t, tt.counter+" are counted", func() bool {
					return c.transportCount(tt.counter) >= tt.least
				})
				c.checkHealthy(before)
				start := time.Now()
				late := c.add()
				testutil.Eventually(t, "the new node has all keys", fixture.HaveLen(c.written, late))
				t.Logf("the new node caught up in %v", time.Since(start).Round(time.Millisecond))
				grown := fixture.LiveHeap() - startHeap
				if grown > 32<<20 {
					t.Errorf("the heap grew by %d KiB, want at most 32 MiB", grown>>10)
				}
				t.Logf("%v %s, %d KiB more on the heap", c.transportCount(tt.counter), tt.counter, grown>>10)
			})
		})
	}
}
