//go:build long

package network

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// BenchmarkBesideCrowd measures how long a node takes to show a write of its peer, while 2,000
// goroutines call it in a loop. The time includes the delays of Go's scheduler.
func BenchmarkBesideCrowd(b *testing.B) {
	value := make([]byte, 100)
	b.Run("Set", func(b *testing.B) {
		benchmarkBesideCrowd(b, func(ctx context.Context, n *benchNode) error {
			return n.data.Set(ctx, "crowd", value)
		})
	})
	b.Run("Confirm", func(b *testing.B) {
		benchmarkBesideCrowd(b, func(ctx context.Context, n *benchNode) error {
			if err := n.data.Set(ctx, "crowd", value); err != nil {
				return err
			}
			return n.Confirm(ctx, gossip.All)
		})
	})
	b.Run("Watch", func(b *testing.B) {
		benchmarkBesideCrowd(b, func(ctx context.Context, n *benchNode) error {
			for range n.data.Watch(ctx, model.WatchConfig{State: true}) {
				break
			}
			return nil
		})
	})
}

func benchmarkBesideCrowd(b *testing.B, call func(context.Context, *benchNode) error) {
	nodes := startBenchNodes(b, 2)
	crowded, peer := nodes[0], nodes[1]
	replicate := func() {
		peer.fill(b, 1, shortKey)
		fixture.Must(b, crowded.Await(b.Context(), peer.Token()))
	}
	replicate()

	const callers = 2000
	var started, crowd sync.WaitGroup
	var calls atomic.Int64
	b.Cleanup(crowd.Wait)
	started.Add(callers)
	for range callers {
		crowd.Go(func() {
			started.Done()
			for ctx := b.Context(); ctx.Err() == nil; calls.Add(1) {
				if err := call(ctx, crowded); err != nil && ctx.Err() == nil {
					b.Error(err)
					return
				}
			}
		})
	}
	started.Wait()

	before := calls.Load()
	for b.Loop() {
		replicate()
	}
	b.ReportMetric(float64(calls.Load()-before)/b.Elapsed().Seconds(), "calls/s")
}
