//go:build long

package random

import (
	"context"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/sizing"
)

// filledBystander is violated if a healthy node holds more data than the sizing rule allows.
const filledBystander rule = "filled bystander"

const (
	cacheTTL       = 10 * time.Second
	cacheValueSize = 64 << 10

	// longFault is long enough for a node that collects nothing to break the sizing rule.
	longFault = 4 * time.Minute
)

// useCache writes a value with a TTL every second, and checks the size of the healthy nodes after each
// write. Parallel runs share the heap, so it counts retained updates. Package sizing checks the real heap.
func (b *bystanderRun) useCache(ctx context.Context, sizingRule sizing.Rule) {
	var ledger sizing.Ledger
	value := make([]byte, cacheValueSize)
	overhead := sizingRule.Types["Map"].Item + sizingRule.TTL
	for i := 0; ctx.Err() == nil; i++ {
		writer := b.healthy[i%len(b.healthy)]
		key := fmt.Sprint(i)
		writeCtx, cancel := context.WithTimeout(b.t.Context(), 15*time.Second)
		if err := writer.cache.SetTTL(writeCtx, key, value, cacheTTL); err != nil {
			b.failf("a write of %s to the cache: %v", writer.id, err)
		}
		cancel()
		ledger.Add(len(key)+len(value)+overhead, cacheTTL)

		limit := sizingRule.Limit(&ledger)
		for _, s := range b.healthy {
			status := s.node.Status()
			if got := sizingRule.Retained(status); got > limit {
				h := b.cluster.history
				h.failf(filledBystander, h.now(), "", "%s retains %d bytes, want at most %d; collection waits for %v: %v",
					s.id, got, limit, status.WaitingFor, status.Waiting)
			}
		}
		time.Sleep(time.Second)
	}
}
