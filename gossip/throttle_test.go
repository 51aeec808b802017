package gossip

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// narrow makes exchanges carry some 20 to 60 updates, ten times per second.
func narrow(c *Config) {
	c.Budget = 1024
	c.Interval, c.MinInterval = 100*time.Millisecond, 100*time.Millisecond
}

// pair is two nodes with a narrow network between them, after their first
// exchanges.
func pair(t *testing.T, change ...func(*Config)) (net *memnet.Network, a, b *peer) {
	t.Helper()
	net = memnet.New(memnet.Config{DetectAfter: time.Hour})
	change = append([]func(*Config){narrow}, change...)
	a, b = startOn(t, net, "a", change...), startOn(t, net, "b", change...)
	set(t, &a.m, "first", "v")
	eventually(t, 10*time.Second, "b has it", has(&b.m, "first", "v"))
	time.Sleep(2 * time.Second) // virtual time
	return net, a, b
}

// exhaust writes until p is throttled, and returns how many writes that took.
func exhaust(t *testing.T, p *peer) int {
	t.Helper()
	for i := range 10_000 {
		switch err := p.m.TrySet(t.Context(), fmt.Sprint("exhaust ", i), "v"); {
		case errors.Is(err, ErrThrottled):
			return i
		case err != nil:
			t.Fatal(err)
		}
	}
	t.Fatal("10,000 writes were not throttled")
	return 0
}

// Whoever waits learns at once that the node closes, or leaves.
func TestClosingWakesWriters(t *testing.T) {
	for name, end := range map[string]func(*peer) error{
		"Close": func(p *peer) error { return p.Close() },
		"Leave": func(p *peer) error { return p.Leave(context.Background()) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, a, _ := pair(t)
				net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
				exhaust(t, a)
				a.do(func(now time.Time) (out engine.Output, err error) {
					a.throttle.limiter.SetLimitAt(now, 0.001) // nobody's turn comes
					return out, nil
				})
				errs := make(chan error, 5)
				for i := range cap(errs) {
					go func() { errs <- a.m.Set(t.Context(), fmt.Sprint(i), "v") }()
				}
				synctest.Wait()
				begin := time.Now()
				go end(a)
				for range cap(errs) {
					if err := <-errs; !errors.Is(err, ErrClosed) {
						t.Errorf("Set: %v, want ErrClosed", err)
					}
				}
				if d := time.Since(begin); d != 0 {
					t.Errorf("they woke up after %v", d)
				}
				a.Close()
			})
		})
	}
}

// Ten times as many waiting writers allocate about ten times as much, not a hundred times.
func TestWaitingWritersMemory(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, func(t *testing.T) {
		allocated := func(writers int) uint64 {
			th := newThrottle(Config{}.withDefaults())
			return testutil.Allocated(func() {
				th.turn <- struct{}{}
				var all sync.WaitGroup
				for range writers {
					all.Go(func() {
						if pass, err := th.await(context.Background(), nil); err == nil {
							pass()
						}
					})
				}
				<-th.turn
				all.Wait()
			})
		}
		if few, many := allocated(2_000), allocated(20_000); many > 40*few {
			t.Errorf("2,000 writers allocate %d bytes and 20,000 allocate %d, want at most 40 times as much", few, many)
		}
	})
}
