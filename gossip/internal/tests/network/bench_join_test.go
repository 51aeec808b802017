//go:build long || race

package network

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// BenchmarkJoin measures Start and Synced of a node that joins 30 idle, empty members through three
// seeds. All nodes share one process, so the time includes both ends of each handshake.
func BenchmarkJoin(b *testing.B) {
	authority := gossiptest.NewAuthority()
	b.Run("key", func(b *testing.B) {
		benchmarkJoin(b, func(string) fixture.Option {
			return func(c *gossip.Config) { c.Key = bytes.Repeat([]byte{7}, 32) }
		})
	})
	b.Run("TLS", func(b *testing.B) {
		benchmarkJoin(b, func(name string) fixture.Option {
			issued := authority.Config(name)
			return func(c *gossip.Config) { c.TLS = issued }
		})
	})
}

func benchmarkJoin(b *testing.B, secure func(name string) fixture.Option) {
	const size, seedCount = 30, 3
	var members []*fixture.Node
	join := func(name string) (*fixture.Node, time.Duration) {
		options := []fixture.Option{secure(name), fixture.Join(members[:min(len(members), seedCount)]...)}
		began := time.Now()
		n := fixture.Listen(b, name, options...)
		fixture.Must(b, n.Synced(b.Context()))
		return n, time.Since(began)
	}
	settle := func() {
		isSettled := func(n *fixture.Node) bool { return n.Status().Peers == size-1 }
		testutil.Eventually(b, "the members list only each other", fixture.All(members, isSettled))
		time.Sleep(time.Second) // the news of the last change keeps spreading, which takes CPU time
	}

	for i := range size {
		n, _ := join(fmt.Sprint("member", i))
		members = append(members, n)
	}
	settle()

	var times []time.Duration
	for b.Loop() {
		n, took := join(fmt.Sprint("new", len(times)))
		times = append(times, took)
		fixture.Must(b, n.Leave(b.Context()))
		settle()
	}

	slices.Sort(times)
	b.ReportMetric(0, "ns/op") // it would include the pauses
	b.ReportMetric(times[len(times)/2].Seconds()*1000, "median-ms")
	b.ReportMetric(times[len(times)-1].Seconds()*1000, "max-ms")
}
