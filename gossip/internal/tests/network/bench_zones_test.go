//go:build long

package network

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// twoZones is a cluster of two zones that share a line with a round trip of 40 ms. It runs in real
// time on an in-memory network, which has no handshakes, slow start, or packet headers.
type twoZones struct {
	net     *memnet.Network
	far     []string     // the names in the second zone
	nodes   []*benchNode // the first is in the near zone
	crossed atomic.Int64 // bytes sent to the far zone
}

const lineRate = 20_000_000 // bits per second

// startTwoZones starts the nodes, which set Config.Zone only if zoned is true.
func startTwoZones(b *testing.B, zoned bool) *twoZones {
	near := []string{"a0", "a1", "a2", "a3"}
	z := &twoZones{net: memnet.New(memnet.Config{}), far: []string{"b0", "b1", "b2", "b3"}}
	z.net.SetBandwidthBetween(near, z.far, lineRate)
	delay := memnet.Faults{MinDelay: 20 * time.Millisecond}
	for _, here := range near {
		for _, there := range z.far {
			z.net.SetLink(here, there, delay)
			z.net.SetLink(there, here, delay)
		}
	}
	z.net.Tap(func(from, to string, _ transport.Channel, msg []byte) {
		if from[0] == 'a' && to[0] == 'b' {
			z.crossed.Add(int64(len(msg)))
		}
	})

	for _, name := range slices.Concat(near, z.far) {
		n := fixture.StartBare(b, z.net, name, func(c *gossip.Config) {
			if zoned {
				c.Zone = name[:1]
			}
		})
		z.nodes = append(z.nodes, attachData(b, n))
	}
	for range 10 { // builds the broadcast tree
		z.nodes[0].fill(b, 1, shortKey)
		z.await(b)
	}
	z.crossed.Store(0)
	return z
}

// await waits until all nodes show the writes of the first.
func (z *twoZones) await(b *testing.B) {
	token := z.nodes[0].Token()
	for _, n := range z.nodes[1:] {
		fixture.Must(b, n.Await(b.Context(), token))
	}
}

// BenchmarkZoneWrite measures the time until both zones show a write, and the bytes that cross the
// line meanwhile, with and without Config.Zone.
func BenchmarkZoneWrite(b *testing.B) {
	for _, zoned := range []bool{true, false} {
		b.Run(fmt.Sprint("zoned=", zoned), func(b *testing.B) {
			z := startTwoZones(b, zoned)
			for b.Loop() {
				z.nodes[0].fill(b, 1, shortKey)
				z.await(b)
			}
			b.ReportMetric(float64(z.crossed.Load())/float64(b.N), "crossed-B/op")
		})
	}
}

// BenchmarkZoneCatchUp measures how long a zone takes to fetch a backlog after an outage. The line
// needs a second to carry the values once.
func BenchmarkZoneCatchUp(b *testing.B) {
	const backlog, size = lineRate / 8, 10_000
	value := make([]byte, size)
	z := startTwoZones(b, true)
	var crossed int64
	for b.Loop() {
		b.StopTimer()
		z.net.Partition(z.far)
		for i := range backlog / size {
			fixture.Must(b, z.nodes[0].data.Set(b.Context(), shortKey(i), value))
		}
		z.net.DetectFailures()
		fixture.Must(b, z.nodes[0].Confirm(b.Context(), 4))
		z.crossed.Store(0)
		b.StartTimer()

		z.net.Heal()
		z.await(b)
		crossed += z.crossed.Load()
	}
	b.ReportMetric(float64(crossed)/float64(b.N*backlog), "copies")
}
