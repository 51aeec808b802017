//go:build long || race

package virtual

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A node that starts while all others leave becomes synced: with all data if it is in time, and
// otherwise with none.
func TestStartWhileAllLeave(t *testing.T) {
	for _, call := range []string{"Leave", "Decommission"} {
		for delay := time.Duration(0); delay <= 150*time.Millisecond; delay += 5 * time.Millisecond {
			t.Run(fmt.Sprint(call, "/", delay), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { startWhileAllLeave(t, call == "Decommission", delay) })
			})
		}
	}
}

func startWhileAllLeave(t *testing.T, decommission bool, delay time.Duration) {
	const keys = 12
	net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
	old := []*fixture.Node{fixture.Start(t, net, "a"), fixture.Start(t, net, "b"), fixture.Start(t, net, "c")}
	for i := range keys {
		old[i%len(old)].Set(t, fmt.Sprint(i), strings.Repeat("x", 20_000))
	}
	time.Sleep(3 * time.Second)

	ctx := within(t, time.Minute)
	var leaving sync.WaitGroup
	var handedOff atomic.Bool
	for _, n := range old {
		leaving.Go(func() {
			if decommission && n.Decommission(ctx) == nil {
				handedOff.Store(true)
			}
			_ = n.Leave(ctx) // the cluster may end, and lose its data
		})
	}

	time.Sleep(delay)
	replacement := fixture.Start(t, net, "d")
	err := replacement.Synced(ctx)
	got := replacement.Map.Len()
	leaving.Wait()
	fixture.Must(t, err)

	dataSurvived := handedOff.Load() || replacement.Map.Len() > 0
	if dataSurvived && got != keys {
		t.Errorf("Synced returned nil with %d keys, want %d", got, keys)
	}
	fixture.Must(t, fixture.Start(t, net, "e").Synced(within(t, time.Minute)))
}
