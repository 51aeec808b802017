package gossip

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A node that still waits for its seeds does not know its cluster, so it is no majority.
func TestConfirmWaitsForSeeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, begin := &peer{Node: startSeeded(t, memnet.New(memnet.Config{}), "n", new(atomic.Bool))}, time.Now()
		attach(t, p.Node, "s", &p.m)
		set(t, &p.m, "k", "v")
		if err := Confirm(t.Context(), p.Node, Majority); err != nil || time.Since(begin) != p.cfg.JoinTimeout {
			t.Errorf("Confirm returned %v after %v, want nil after %v", err, time.Since(begin), p.cfg.JoinTimeout)
		}
	})
}
