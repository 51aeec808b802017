package throttle

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core/coretest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

func newTestThrottle() *Throttle {
	return New(Config{Budget: 1024, MinInterval: 100 * time.Millisecond})
}

// emptyThrottle returns a throttle with no tokens that gains one each second.
func emptyThrottle() *Throttle {
	th := newTestThrottle()
	th.limiter.SetLimit(1)
	for th.limiter.Tokens() >= 1 {
		th.limiter.ReserveN(time.Now(), 1)
	}
	return th
}

func TestNilThrottleIsOpen(t *testing.T) {
	var th *Throttle
	if rates := th.Stats(time.Now()).Rates; !th.IsOpen(time.Now()) || th.Flow() != nil || !math.IsInf(rates.Maximum, 1) {
		t.Errorf("IsOpen = %v, Flow = %v, rates = %+v, want no limit", th.IsOpen(time.Now()), th.Flow(), rates)
	}
}

func TestWritersWaitInOrder(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		th, c, start := emptyThrottle(), coretest.New(t, "a").Core, time.Now()
		var got []string
		var wg sync.WaitGroup
		for i := range 3 {
			wg.Go(func() {
				_ = th.Wait(t.Context(), c, func() error {
					th.limiter.ReserveN(time.Now(), 1)
					got = append(got, fmt.Sprint(i, " after ", time.Since(start).Round(time.Millisecond)))
					return nil
				})
			})
			synctest.Wait()
		}
		wg.Wait()
		if want := []string{"0 after 1s", "1 after 2s", "2 after 3s"}; !slices.Equal(got, want) {
			t.Errorf("writes = %q, want %q", got, want)
		}
	})
}

func TestWaitIsInterrupted(t *testing.T) {
	for _, tt := range []struct {
		name      string
		interrupt func(*Throttle, *core.Core, context.CancelFunc)
		want      error
	}{
		{"cancel", func(_ *Throttle, _ *core.Core, cancel context.CancelFunc) { cancel() }, ErrThrottled},
		{"close", func(_ *Throttle, c *core.Core, _ context.CancelFunc) { c.Close(core.ErrClosed) }, core.ErrClosed},
		{"disable", func(th *Throttle, _ *core.Core, _ context.CancelFunc) { th.SetDisabled(time.Now(), true) }, nil},
	} {
		bubble.Test(t, func(t *testing.T) {
			th, c, start := emptyThrottle(), coretest.New(t, "a").Core, time.Now()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			errs := make(chan error, 2)
			for range cap(errs) {
				go func() { errs <- th.Wait(ctx, c, func() error { return nil }) }()
			}
			synctest.Wait()
			tt.interrupt(th, c, cancel)
			for range cap(errs) {
				if err := <-errs; !errors.Is(err, tt.want) || time.Since(start) != 0 {
					t.Errorf("%s: Wait = %v after %v, want %v immediately", tt.name, err, time.Since(start), tt.want)
				}
			}
			if waiting := th.Stats(time.Now()).Waiting; waiting != 0 || len(th.turn) != 0 {
				t.Errorf("%s: %d writers are still counted, and %d hold the turn", tt.name, waiting, len(th.turn))
			}
		})
	}
}

// Ten times as many waiting writers allocate about ten times as much, not a hundred times.
func TestWaitingWritersMemory(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, func(t *testing.T) {
		allocated := func(writers int) uint64 {
			th, c := newTestThrottle(), coretest.New(t, "a").Core
			return testutil.Allocated(func() {
				th.turn <- struct{}{}
				var wg sync.WaitGroup
				for range writers {
					wg.Go(func() { _ = th.Wait(context.Background(), c, func() error { return nil }) })
				}
				<-th.turn
				wg.Wait()
			})
		}
		if few, many := allocated(2_000), allocated(20_000); many > 40*few {
			t.Errorf("2,000 writers allocate %d bytes and 20,000 allocate %d, want at most 40 times as much", few, many)
		}
	})
}
