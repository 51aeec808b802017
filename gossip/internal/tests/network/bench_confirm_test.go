//go:build long

package network

import (
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// BenchmarkConfirm measures a write and the wait for other nodes, among eight nodes on loopback
// sockets. The stores share one disk, so a cluster with separate disks would be faster.
func BenchmarkConfirm(b *testing.B) {
	b.Run("store=none", func(b *testing.B) { benchmarkConfirm(b) })
	b.Run("store=always", func(b *testing.B) {
		benchmarkConfirm(b, func(c *gossip.Config) {
			c.Dir = b.TempDir()
			c.Sync = gossip.SyncAlways
		})
	})
}

func benchmarkConfirm(b *testing.B, opts ...fixture.Option) {
	ctx := b.Context()
	nodes := startBenchNodes(b, 8, opts...)
	writer, reader := nodes[0], nodes[1]
	for _, n := range nodes {
		fixture.Must(b, n.Synced(ctx))
	}

	value := make([]byte, 100)
	for _, tt := range []struct {
		name string
		wait func() error
	}{
		{"none", func() error { return nil }},
		{"two", func() error { return writer.Confirm(ctx, 2) }},
		{"majority", func() error { return writer.Confirm(ctx, gossip.Majority) }},
		{"all", func() error { return writer.Confirm(ctx, gossip.All) }},
		{"await", func() error { return reader.Await(ctx, writer.Token()) }},
	} {
		b.Run(fmt.Sprint("wait=", tt.name), func(b *testing.B) {
			fixture.Must(b, writer.Confirm(ctx, gossip.All)) // the previous case may have left a backlog
			for i := 0; b.Loop(); i++ {
				fixture.Must(b, writer.data.Set(ctx, shortKey(i%1000), value))
				fixture.Must(b, tt.wait())
			}
		})
	}
}
