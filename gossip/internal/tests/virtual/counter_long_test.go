//go:build long && (darwin || freebsd || linux)

package virtual

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

func TestCounterWithManyTotalsWarns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log fixture.Log
		a := startCounting(t, memnet.New(memnet.Config{}), "a", 0, log.Use)
		for totals := 1; totals <= 1001; totals++ { // after a reset, an amount with a TTL begins a new total
			fixture.Must(t, a.hits.AddTTL(t.Context(), "k", 1, time.Hour))
			fixture.Must(t, a.hits.Reset(t.Context(), "k"))
		}
		fixture.Eventually(t, time.Minute, "a warning", log.Has("space=c count=1001"))
		if lines := log.Lines("many totals"); len(lines) != 1 {
			t.Errorf("got the warnings %q, want one", lines)
		}
	})
}
