//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// How flow control treats links that are full.
const (
	burstGrace    = 20 * time.Millisecond  // how long links may be full before writers wait
	burstRecovery = 100 * time.Millisecond // how long they must have room before the next burst
	maxLinkWait   = 100 * time.Millisecond // how long one writer waits for room
)

// smallBudget limits exchanges to about 20 to 60 updates, ten times per second.
func smallBudget(c *gossip.Config) {
	c.Budget = 1024
	c.Interval, c.MinInterval = 100*time.Millisecond, 100*time.Millisecond
}

// startPair starts two nodes with smallBudget, and lets them finish their first exchanges.
func startPair(t *testing.T, opts ...fixture.Option) (net *memnet.Network, a, b *fixture.Node) {
	t.Helper()
	net = memnet.New(memnet.Config{DetectAfter: time.Hour})
	opts = append([]fixture.Option{smallBudget}, opts...)
	a, b = fixture.Start(t, net, "a", opts...), fixture.Start(t, net, "b", opts...)
	a.Set(t, "first", "v")
	fixture.Eventually(t, 10*time.Second, "b has the write", b.Has("first", "v"))
	time.Sleep(2 * time.Second)
	return net, a, b
}

// freezeRate drops all further messages, and waits for those that are in flight. One of them could
// still raise the rate.
func freezeRate(net *memnet.Network) {
	net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
	synctest.Wait()
}

// exhaust writes until p is throttled, and returns how many writes that took.
func exhaust(t *testing.T, p *fixture.Node) int {
	t.Helper()
	for i := range 10_000 {
		switch err := p.Map.TrySet(t.Context(), fmt.Sprint("exhaust ", i), "v"); {
		case errors.Is(err, gossip.ErrThrottled):
			return i
		case err != nil:
			t.Fatal(err)
		}
	}
	t.Fatal("10,000 writes were not throttled")
	return 0
}

// Without flow control, no write is throttled.
func TestFlowOff(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, a, _ := startPair(t, func(c *gossip.Config) { c.Flow = gossip.FlowOff })
		for i := range 10_000 {
			if err := a.Map.TrySet(t.Context(), fmt.Sprint(i), "v"); err != nil {
				t.Fatalf("TrySet %d = %v, want nil", i, err)
			}
		}
		if r := a.Status().Rates; !math.IsInf(r.Maximum, 1) || r.Desired != 0 || r.Capacity != 0 {
			t.Errorf("Rates = %+v, want only an infinite maximum", r)
		}
	})
}

// A non-blocking write that would have to wait is rejected and counted, and has no effect.
func TestTrySetIsRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		net, a, b := startPair(t, fixture.Metrics(registry))
		n := exhaust(t, a)
		if n < 10 || n > 40 { // a burst of about one budget is not throttled
			t.Errorf("throttled after %d writes, want 10 to 40", n)
		}
		before := a.Status()
		for range 9 {
			if err := a.Map.TrySet(t.Context(), "refused", "v"); !errors.Is(err, gossip.ErrThrottled) {
				t.Fatalf("TrySet: %v, want ErrThrottled", err)
			}
		}
		after := a.Status()
		counted := fixture.Sum(t, registry, "scuttlebutt_throttled_total", `node="a"`)
		if counted != 10 || after.Stats.UpdatesWritten != before.Stats.UpdatesWritten || !a.Has("refused", "")() {
			t.Errorf("counted %v rejected writes and wrote %d updates, want 10 and 0", counted, after.Stats.UpdatesWritten-before.Stats.UpdatesWritten)
		}
		if r := after.Rates; r.Desired <= r.Maximum || r.Maximum <= 0 || r.Capacity <= 0 || math.IsInf(r.Maximum, 1) {
			t.Errorf("Rates = %+v, want the desired rate above a finite maximum", r)
		}
		net.SetFaults(memnet.Faults{})
		time.Sleep(time.Second)
		if err := a.Map.TrySet(t.Context(), "later", "v"); err != nil {
			t.Errorf("TrySet a second later: %v", err)
		}
		fixture.Eventually(t, 10*time.Second, "both nodes agree", fixture.Agree(a, b))
		time.Sleep(30 * time.Second)
		if r := a.Status().Rates; r.Desired > 1 {
			t.Errorf("Rates = %+v long after the last write, want a desired rate of at most 1", r)
		}
	})
}

// Set waits for its turn, but no longer than its context allows. A write that times out has no
// effect.
func TestSetWaits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		net, a, _ := startPair(t, fixture.Metrics(registry))
		freezeRate(net)
		exhaust(t, a)
		rate := a.Status().Rates.Maximum
		begin := time.Now()
		const n = 100
		for i := range n {
			a.Set(t, fmt.Sprint("waits ", i), "v")
		}
		if got := n / time.Since(begin).Seconds(); math.Abs(got-rate) > 0.05*rate {
			t.Errorf("wrote %.1f times per second, want the maximum rate %.1f", got, rate)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Microsecond)
		defer cancel()
		begin = time.Now()
		err := a.Map.Set(ctx, "hopeless", "v")
		if !errors.Is(err, gossip.ErrThrottled) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Set: %v, want ErrThrottled and the context's error", err)
		}
		if d := time.Since(begin); d != time.Microsecond {
			t.Errorf("Set returned after %v, want its timeout of 1µs", d)
		}
		time.Sleep(time.Second)
		if !a.Has("hopeless", "")() {
			t.Error("a write that timed out was applied")
		}
		if w := fixture.Sum(t, registry, "scuttlebutt_writers_waiting", `node="a"`); w != 0 {
			t.Errorf("%v writers are waiting, want 0", w)
		}
		// The writer that gave up has left the queue, so later writers can wait and get their turn.
		exhaust(t, a)
		fixture.Must(t, a.Map.Set(within(t, time.Minute), "next", "v"))
	})
}

// Waiting writers are served in the order of their arrival.
func TestWritersAreServedInOrder(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		net, a, _ := startPair(t, fixture.Metrics(registry))
		freezeRate(net)
		exhaust(t, a)
		var mu sync.Mutex
		var served []int
		var wg sync.WaitGroup
		for i := range 10 {
			wg.Go(func() {
				if err := a.Map.Set(t.Context(), fmt.Sprint("waits ", i), "v"); err != nil {
					t.Error(err)
				}
				mu.Lock()
				defer mu.Unlock()
				served = append(served, i)
			})
			synctest.Wait()
		}
		if w := fixture.Sum(t, registry, "scuttlebutt_writers_waiting", `node="a"`); w != 10 {
			t.Errorf("%v writers are waiting, want 10", w)
		}
		wg.Wait()
		if want := "[0 1 2 3 4 5 6 7 8 9]"; fmt.Sprint(served) != want {
			t.Errorf("served %v, want %v", served, want)
		}
	})
}

// Writes are no longer throttled once the last peer has left.
func TestLoneSurvivorIsNotThrottled(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		_, a, b := startPair(t)
		exhaust(t, a)
		fixture.Must(t, b.Leave(t.Context()))
		time.Sleep(time.Second)
		begin := time.Now()
		for i := range 10_000 {
			a.Set(t, fmt.Sprint(i), "v")
		}
		if d := time.Since(begin); d != 0 {
			t.Errorf("the writes waited for %v, want 0", d)
		}
	})
}

// Overwriting or deleting an update that has not been sent yet is never throttled, because peers
// receive only the last version.
func TestOverwritingUnsentIsNotThrottled(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		net, a, b := startPair(t, func(c *gossip.Config) { c.RoundsOnly = true })
		freezeRate(net)
		exhaust(t, a)
		for i := range 1000 {
			if err := a.Map.TrySet(t.Context(), "exhaust 0", fmt.Sprint(i)); err != nil {
				t.Fatalf("overwrite %d: %v", i, err)
			}
		}
		begin := time.Now()
		if err := a.Map.Update(t.Context(), "exhaust 1", func(old string, ok bool) string { return old + "!" }); err != nil {
			t.Error(err)
		}
		if err := a.Map.Delete(t.Context(), "exhaust 2"); err != nil {
			t.Error(err)
		}
		if d := time.Since(begin); d != 0 {
			t.Errorf("writes to unsent keys waited for %v, want 0", d)
		}
		if err := a.Map.TrySet(t.Context(), "another", "v"); !errors.Is(err, gossip.ErrThrottled) {
			t.Errorf("TrySet of another key: %v, want ErrThrottled", err)
		}
		if err := a.Map.TryEdit(t.Context(), func(e *model.MapEdit[string]) error {
			e.Delete("never there")
			return nil
		}); !errors.Is(err, gossip.ErrThrottled) {
			t.Errorf("deleting an absent key: %v, want ErrThrottled", err)
		}
		net.SetFaults(memnet.Faults{})
		fixture.Eventually(t, 10*time.Second, "both nodes agree", fixture.Agree(a, b))
		if !b.Has("exhaust 0", "999")() || !b.Has("exhaust 1", "v!")() || !b.Has("exhaust 2", "")() {
			t.Error("the last values did not arrive")
		}

		// A key that was sent is throttled again.
		freezeRate(net)
		exhaust(t, a)
		if err := a.Map.TrySet(t.Context(), "first", "v"); !errors.Is(err, gossip.ErrThrottled) {
			t.Errorf("TrySet of a key that was sent: %v, want ErrThrottled", err)
		}
	})
}

// A write of several updates waits only once. The writes after it wait for its remaining updates.
func TestLargeWriteDelaysLaterWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, a, _ := startPair(t)
		freezeRate(net)
		n := exhaust(t, a)
		begin := time.Now()
		err := a.Map.Edit(t.Context(), func(e *model.MapEdit[string]) (err error) {
			for i := range n {
				err = errors.Join(err, e.Set(fmt.Sprint("many ", i), "v"))
			}
			return err
		})
		fixture.Must(t, err)
		first := time.Since(begin)
		a.Set(t, "next", "v")
		if d := time.Since(begin); d < time.Duration(n-2)*first {
			t.Errorf("a write of %d updates took %v and the next one finished after %v, want a wait for each update", n, first, d)
		}
	})
}

// The metrics show throttled and waiting writers. A node without flow control has no such metrics.
func TestThrottleMetrics(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		registry := prometheus.NewPedanticRegistry()
		net, a, b := startPair(t, func(c *gossip.Config) {
			if c.Metrics = registry; c.Name == "b" {
				c.Flow = gossip.FlowOff
			}
		})
		freezeRate(net)
		exhaust(t, a)
		for i := range 7 {
			go func() { _ = a.Map.Set(t.Context(), fmt.Sprint("waits ", i), "v") }()
		}
		synctest.Wait()
		waiting := fixture.Scrape(t, registry)
		time.Sleep(10 * time.Second)
		got := fixture.Scrape(t, registry)
		for name, want := range map[string]float64{
			`scuttlebutt_throttled_total{node="a"}`:          1,
			`scuttlebutt_writers_waiting{node="a"}`:          0,
			`scuttlebutt_write_wait_seconds_count{node="a"}`: 7,
		} {
			if v, ok := got[name]; !ok || v != want {
				t.Errorf("%s = %v (present: %v), want %v", name, v, ok, want)
			}
		}
		if v := waiting[`scuttlebutt_writers_waiting{node="a"}`]; v != 7 {
			t.Errorf("%v writers are waiting, want 7", v)
		}
		desired, maximum := `scuttlebutt_write_rate{node="a",rate="desired"}`, `scuttlebutt_write_rate{node="a",rate="maximum"}`
		if waiting[desired] <= waiting[maximum] || got[desired] >= got[maximum] || got[maximum] <= 0 {
			t.Errorf("desired and maximum rate: %v and %v while writers wait, then %v and %v; want the desired rate above, then below", waiting[desired], waiting[maximum], got[desired], got[maximum])
		}
		if s := a.Status().Rates; got[`scuttlebutt_write_rate{node="a",rate="capacity"}`] != s.Capacity || s.Capacity <= 0 {
			t.Errorf("Rates = %+v, want a positive capacity that matches the metric", s)
		}
		for name := range got {
			if strings.Contains(name, "write_") && strings.Contains(name, `node="b"`) {
				t.Errorf("the series %s exists without flow control", name)
			}
		}
		_ = b.Close()
	})
}

// A lone node is never throttled, whatever its budget is.
func TestAloneIsNotThrottled(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a", smallBudget)
		start := time.Now()
		for i := range 20_000 {
			if err := a.Map.TrySet(t.Context(), fmt.Sprint(i), "v"); err != nil {
				t.Fatalf("write %d: %v", i, err)
			}
		}
		if d := time.Since(start); d != 0 {
			t.Errorf("the writes waited for %v, want 0", d)
		}
		if r := a.Status().Rates; !math.IsInf(r.Maximum, 1) {
			t.Errorf("rates %+v, want no maximum", r)
		}
	})
}

// With the default settings, an idle cluster accepts a burst of thousands of writes at once, and a
// larger one within a second.
func TestIdleClusterIsNotThrottled(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		peers := []*fixture.Node{fixture.Start(t, net, "a"), fixture.Start(t, net, "b"), fixture.Start(t, net, "c")}
		peers[0].Set(t, "first", "v")
		fixture.Eventually(t, 10*time.Second, "all nodes agree", fixture.Agree(peers...))
		for range fixture.Size(2, 3) {
			time.Sleep(time.Minute)
			for i := range 5000 {
				for _, p := range peers {
					if err := p.Map.TrySet(t.Context(), fmt.Sprint(p.Name, i), "value"); err != nil {
						t.Fatalf("write %d: %v", i, err)
					}
				}
			}
		}
		start := time.Now()
		for i := range 50_000 {
			peers[0].Set(t, fmt.Sprint("more ", i), "value")
		}
		if d := time.Since(start); d > time.Second {
			t.Errorf("50,000 writes took %v, want at most 1s", d)
		}
		fixture.Eventually(t, time.Minute, "all nodes agree", fixture.Agree(peers...))
	})
}

// flood calls TrySet with a value of 1,000 bytes the given number of times per millisecond, for the
// duration d. It returns the number of rejected writes.
func flood(t *testing.T, p *fixture.Node, each int, d time.Duration) (refused int) {
	t.Helper()
	value := strings.Repeat("x", 1000)
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Millisecond) {
		for i := range each {
			switch err := p.Map.TrySet(t.Context(), fmt.Sprint(time.Now().UnixMicro(), " ", i), value); {
			case errors.Is(err, gossip.ErrThrottled):
				refused++
			case err != nil:
				t.Fatal(err)
			}
		}
	}
	return refused
}

// A node may briefly write faster than its links carry, and is then limited to their rate. A
// blocking write waits only briefly.
func TestFullLinksHoldWritersBack(t *testing.T) {
	for _, flow := range []gossip.FlowControl{gossip.FlowQuota, gossip.FlowOff} {
		t.Run(flow.String(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: 50 * time.Millisecond}})
				a := fixture.Start(t, net, "a", func(c *gossip.Config) { c.Flow = flow })
				b := fixture.Start(t, net, "b", func(c *gossip.Config) { c.Flow = flow })
				a.Set(t, "first", "v")
				fixture.Eventually(t, 10*time.Second, "b has the write and a link", func() bool { return b.Has("first", "v")() && a.Status().Links == 1 })
				time.Sleep(5 * time.Second)
				const each = 20
				burst := flood(t, a, each, burstGrace)
				after := flood(t, a, each, 300*time.Millisecond)
				begin := time.Now()
				a.Set(t, "waits", "v")
				waited := time.Since(begin)
				if flow == gossip.FlowOff {
					if burst+after > 0 || waited > 0 {
						t.Errorf("without flow control, %d and %d writes were rejected and one waited for %v; want none", burst, after, waited)
					}
					return
				}
				if burst > 0 || after < each*100 || waited > maxLinkWait {
					t.Errorf("rejected %d writes of the burst and %d of the next %d, and one waited for %v; want none, at least a third, and at most %v", burst, after, each*300, waited, maxLinkWait)
				}
				fixture.Eventually(t, 20*time.Second, "both nodes agree", fixture.Agree(a, b))
				time.Sleep(burstRecovery)
				if again := flood(t, a, each, burstGrace); again > 0 {
					t.Errorf("%d writes of a second burst were rejected, want none", again)
				}
			})
		})
	}
}

// Overwrites of a small set of keys never wait for links.
func TestOverwritingFewKeysIsNotThrottled(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: 50 * time.Millisecond}})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		fixture.Eventually(t, 10*time.Second, "the nodes have a link", func() bool { return a.Status().Links == 1 && b.Status().Links == 1 })
		time.Sleep(5 * time.Second)
		value := strings.Repeat("x", 1000)
		const keys = 100
		writes := fixture.Size(50_000, 200_000)
		for i := range writes {
			if err := a.Map.TrySet(t.Context(), fmt.Sprint(i%keys), fmt.Sprint(i)+value); err != nil {
				t.Fatalf("write %d: %v", i, err)
			}
			if i%200 == 0 {
				time.Sleep(time.Millisecond)
			}
		}
		fixture.Eventually(t, time.Second, "both nodes agree", fixture.Agree(a, b))
		if n := b.Status().Stats.LiveApplied; n > uint64(writes/10) {
			t.Errorf("%d of %d writes were sent over the link, want at most a tenth", n, writes)
		}
	})
}

func testOverload(t *testing.T, flow gossip.FlowControl) {
	const nodes, seconds, budget = 4, 60, 300 // a few updates
	net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 5 * time.Millisecond}})
	var peers []*fixture.Node
	for i := range nodes {
		peers = append(peers, fixture.Start(t, net, fmt.Sprint("n", i), smallBudget, func(c *gossip.Config) { c.Flow, c.Budget, c.RoundsOnly = flow, budget, true }))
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
	fixture.Eventually(t, 20*time.Second, "all nodes agree", fixture.Agree(peers...))
}

// Throttled writers return as soon as the node closes or begins to leave.
func TestClosingWakesWriters(t *testing.T) {
	for name, end := range map[string]func(*fixture.Node) error{
		"Close": func(p *fixture.Node) error { return p.Close() },
		"Leave": func(p *fixture.Node) error { return p.Leave(context.Background()) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, a, _ := startPair(t)
				freezeRate(net)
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
