package gossip

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Four nodes write as fast as they may through a network that carries far less: none
// falls far behind, and all get the same.
func TestOverloadIsBoundedAndFair(t *testing.T) {
	for _, flow := range []FlowControl{FlowQuota, FlowAIMD} {
		t.Run(flow.String(), func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) { testOverload(t, flow) })
		})
	}
}

func testOverload(t *testing.T, flow FlowControl) {
	const nodes, seconds, budget = 4, 60, 300 // a few updates
	net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 5 * time.Millisecond}})
	var peers []*peer
	for i := range nodes {
		peers = append(peers, startOn(t, net, fmt.Sprint("n", i), narrow, func(c *Config) { c.Flow, c.Budget, c.RoundsOnly = flow, budget, true }))
	}
	time.Sleep(2 * time.Second) // virtual time
	ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
	defer cancel()
	var wg sync.WaitGroup
	for _, p := range peers {
		for w := range 2 {
			wg.Go(func() {
				for i := 0; p.m.Set(ctx, fmt.Sprint(p.cfg.Name, w, i), "v") == nil; i++ {
				}
			})
		}
	}
	var behind []float64 // updates that a node lacks, worst
	var before, after [nodes]clock.Version
	for s := range seconds {
		time.Sleep(time.Second) // virtual time
		if s < 20 {
			continue // both begin with a burst of a budget, and AIMD at 0
		}
		worst := 0.0
		for i, p := range peers {
			own := p.Status().Vector.Version(p.Status().Self)
			if after[i] = own; before[i] == 0 {
				before[i] = own
			}
			for _, o := range peers {
				worst = max(worst, float64(own-o.Status().Vector.Version(p.Status().Self)))
			}
		}
		behind = append(behind, worst)
	}
	wg.Wait()
	var sum, squares, worst float64
	for i := range peers {
		rate := float64(after[i]-before[i]) / (seconds - 20)
		sum, squares = sum+rate, squares+rate*rate
	}
	for _, b := range behind {
		worst = max(worst, b)
	}
	status := peers[0].Status()
	jain := sum * sum / (nodes * squares)
	t.Logf("%.1f writes per second each, Jain's index %.3f, at most %.0f updates behind; rates %+v", sum/nodes, jain, worst, status.Rates)
	// In an interval each node begins one exchange, and answers one.
	if law := 20 * peers[0].throttle.budget / (nodes - 1); sum/nodes > law || sum/nodes < 0.3*law {
		t.Errorf("%.1f writes per second each, the capacity law allows %.1f", sum/nodes, law)
	}
	if jain < 0.97 {
		t.Errorf("Jain's index of the rates is %.3f", jain)
	}
	if worst > 100 {
		t.Errorf("a node is %.0f updates behind", worst)
	}
	eventually(t, 20*time.Second, "all agree", agree(peers...))
}
