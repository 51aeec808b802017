//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// If datagrams are lost, exchanges move to the link and stay there.
func TestExchangesStayOnWorkingLink(t *testing.T) {
	t.Parallel()
	for seed := range int64(5) {
		w := newWorld(t, seed, 3, engine.Config{})
		w.faults.delay = 2 * time.Millisecond
		lost := 0
		w.lag = func(_, _ string, stream bool) time.Duration {
			if stream {
				return 0
			}
			lost++
			return time.Hour
		}
		w.connect()
		w.advance(30 * time.Second)
		lost = 0
		w.advance(30 * time.Second)
		if lost > 0 {
			t.Errorf("seed %d: sent %d datagrams after 30s without any arriving, want 0", seed, lost)
		}
	}
}
