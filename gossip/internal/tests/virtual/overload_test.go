package virtual

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Four nodes write as fast as they may on a network that carries far less. No node falls far
// behind, and all get the same rate.
func TestOverloadIsBoundedAndFair(t *testing.T) {
	for _, flow := range []gossip.FlowControl{gossip.FlowQuota, gossip.FlowAIMD} {
		t.Run(flow.String(), func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) { testOverload(t, flow) })
		})
	}
}

func testOverload(t *testing.T, flow gossip.FlowControl) {
	const nodes, seconds, budget = 4, 60, 300 // a few updates
	net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 5 * time.Millisecond}})
	var peers []*fixture.Node
	for i := range nodes {
		peers = append(peers, fixture.Start(t, net, fmt.Sprint("n", i), narrow, func(c *gossip.Config) { c.Flow, c.Budget, c.RoundsOnly = flow, budget, true }))
	}
	time.Sleep(2 * time.Second)
	ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
	defer cancel()
	var wg sync.WaitGroup
	for _, p := range peers {
		for w := range 2 {
			wg.Go(func() {
				for i := 0; p.Map.Set(ctx, fmt.Sprint(p.Name, w, i), "v") == nil; i++ {
				}
			})
		}
	}
	var behind []float64 // the most updates that any node lacks, for each second
	var before, after [nodes]clock.Version
	for s := range seconds {
		time.Sleep(time.Second)
		if s < 20 {
			continue // skip the initial burst, and the time that AIMD needs to ramp up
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
	// In each interval, a node starts one exchange and answers one.
	if law := 20 * testhook.ExchangeBudget(peers[0].Node) / (nodes - 1); sum/nodes > law || sum/nodes < 0.3*law {
		t.Errorf("%.1f writes per second each, the capacity law allows %.1f", sum/nodes, law)
	}
	if jain < 0.97 {
		t.Errorf("Jain's index of the rates is %.3f, want at least 0.97", jain)
	}
	if worst > 100 {
		t.Errorf("a node is %.0f updates behind, want at most 100", worst)
	}
	fixture.Eventually(t, 20*time.Second, "all agree", fixture.Agree(peers...))
}

// Throttled writers return as soon as the node closes or begins to leave.
func TestClosingWakesWriters(t *testing.T) {
	for name, end := range map[string]func(*fixture.Node) error{
		"Close": func(p *fixture.Node) error { return p.Close() },
		"Leave": func(p *fixture.Node) error { return p.Leave(context.Background()) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, a, _ := pair(t)
				net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
				exhaust(t, a)
				errs := make(chan error, 5)
				for i := range cap(errs) {
					go func() { errs <- a.Map.Set(t.Context(), fmt.Sprint(i), "v") }()
				}
				synctest.Wait()
				start := time.Now()
				go func() { _ = end(a) }()
				for range cap(errs) {
					if err := <-errs; !errors.Is(err, gossip.ErrClosed) {
						t.Errorf("Set: %v, want ErrClosed", err)
					}
				}
				if d := time.Since(start); d != 0 {
					t.Errorf("the writers returned after %v, want immediately", d)
				}
				_ = a.Close() // interrupts Leave
			})
		})
	}
}

// overwriteKeys writes 50 MB to the same 100 keys, and checks that slow streams do not delay the
// writes. It returns the condition that a node has the last value.
func overwriteKeys(t *testing.T, p *fixture.Node) (arrived func(*fixture.Node) func() bool) {
	t.Helper()
	value := strings.Repeat("v", 10_000)
	start := time.Now()
	for i := range 5000 {
		p.Set(t, fmt.Sprint(i%100), fmt.Sprint(value, i))
		if i%100 == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	if took := time.Since(start); took > time.Second {
		t.Errorf("the writes took %v, want at most 1s", took)
	}
	return func(p *fixture.Node) func() bool { return p.Has("99", value+"4999") }
}

func checkShortQueue(t *testing.T, n *fixture.Node, peer string) {
	t.Helper()
	if got := testhook.QueuedBytes(n.Node, peer); got > 4<<20 {
		t.Errorf("%d bytes are queued for %s, want at most 4 MiB", got, peer)
	}
}

// A slow stream blocks nothing else, and its queue stays short. Updates that are overwritten before
// their turn are not sent, and the slow node still converges.
func TestSlowStream(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b")
		a, b := all[0], all[1]
		c := fixture.Start(t, memnet.New(memnet.Config{}), "c")
		ctx, cancel := context.WithCancel(t.Context())
		slow, _ := connect(ctx, a, gossip.SyncConfig{Live: true}, b, gossip.SyncConfig{Live: true}, 100_000)
		fast, _ := meet(t, ctx, a, c, gossip.SyncConfig{Live: true})
		arrived := overwriteKeys(t, a)
		fixture.Eventually(t, time.Second, "c, whose stream is fast, has the last value", arrived(c))
		checkShortQueue(t, a, "b")
		fixture.Eventually(t, 5*time.Minute, "b converges", fixture.Agree(a, b, c))
		cancel()
		stopped(t, slow)
		stopped(t, fast)
	})
}

// The same holds for a slow follower, which does not block collection either.
func TestSlowFollower(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b", "c")
		a, b, c := all[0], all[1], all[2]
		ctx, cancel := context.WithCancel(t.Context())
		errs, _ := connect(ctx, a, feeds, b, follows, 100_000)
		end := oneWay(t, a, c)
		arrived := overwriteKeys(t, a)
		fixture.Eventually(t, time.Second, "c has the last value", arrived(c))
		a.Delete(t, "0")
		fixture.Eventually(t, 20*time.Second, "a and c collect", func() bool { return dead(a, c) == 0 })
		checkShortQueue(t, a, "b")
		fixture.Eventually(t, 5*time.Minute, "b converges", fixture.Agree(a, b, c))
		end()
		cancel()
		stopped(t, errs)
	})
}
