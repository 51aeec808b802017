//go:build long

package virtual

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A writeLoad describes a cluster in which the first node writes distinct keys.
type writeLoad struct {
	nodes, slow    int // the last slow nodes are behind lines of 1 Mbit/s
	minRTT, maxRTT time.Duration
	size, rate     int // the bytes in a value, and the writes offered per second
	duration       time.Duration
}

// accepted runs the load, and returns the number of writes accepted per second.
func (l writeLoad) accepted(t *testing.T) (rate int) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{Seed: 1, Faults: memnet.Faults{MinDelay: l.minRTT / 2, MaxDelay: l.maxRTT / 2}})
		var nodes []*fixture.Node
		for i, name := range nodeNames(l.nodes) {
			if i >= l.nodes-l.slow {
				net.SetBandwidth(name, 1_000_000)
			}
			nodes = append(nodes, fixture.Start(t, net, name))
		}
		time.Sleep(10 * time.Second)
		value, written := strings.Repeat("v", l.size), 0
		for start := time.Now(); time.Since(start) < l.duration; time.Sleep(time.Second / time.Duration(min(l.rate, 100))) {
			for range max(l.rate/100, 1) {
				nodes[0].Set(t, fmt.Sprint(written), value)
				written++
			}
		}
		rate = int(float64(written) / l.duration.Seconds())
	})
	return rate
}

// A path with jitter accepts nearly as many writes as one that always has the longest RTT.
func TestJitterDoesNotThrottle(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, rtt := range [][2]time.Duration{{80 * ms, 120 * ms}, {20 * ms, 30 * ms}, {10 * ms, 100 * ms}} {
		load := writeLoad{nodes: 2, maxRTT: rtt[1], size: 4000, rate: 1000, duration: 2 * time.Second}
		load.minRTT = load.maxRTT
		constant := load.accepted(t)
		load.minRTT = rtt[0]
		if varying := load.accepted(t); varying < constant*8/10 {
			t.Errorf("RTT %v to %v: %d writes per second, want at least 80%% of the %d without jitter", load.minRTT, load.maxRTT, varying, constant)
		}
	}
}

// One slow node does not throttle a writer that has another peer. If most peers are slow, the writer
// is limited to about their speed.
func TestSlowNodes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ nodes, slow, size, rate, atLeast, atMost int }{
		{3, 1, 4000, 200, 190, 200},
		{4, 1, 4000, 200, 190, 200},
		{2, 1, 4000, 200, 25, 50},
		{3, 2, 4000, 200, 25, 50},
		{2, 1, 40_000, 200, 2, 5},
		{2, 1, 100_000, 5, 1, 2}, // too far apart to be one burst
	} {
		load := writeLoad{nodes: tt.nodes, slow: tt.slow, minRTT: 2 * time.Millisecond, size: tt.size, rate: tt.rate, duration: 6 * time.Second}
		if got := load.accepted(t); got < tt.atLeast || got > tt.atMost {
			t.Errorf("%+v: %d writes per second, want %d to %d", load, got, tt.atLeast, tt.atMost)
		}
	}
}
