//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var errAtLimit = errors.New("limit reached")

// belowThree is a function for Counter.AddIf that enforces a limit of 3.
func belowThree(old int64) error {
	if old >= 3 {
		return errAtLimit
	}
	return nil
}

// wantThreeOfBurst makes concurrent calls that add 1 to an empty counter, and checks that three
// succeed. Every call has accepted the empty counter before any of them writes.
func wantThreeOfBurst(t *testing.T, m *model.Counter, name string, ttl time.Duration) {
	t.Helper()
	const calls = 50
	var checked, done sync.WaitGroup
	checked.Add(calls)
	totals := make([]int64, calls)
	for i := range calls {
		done.Go(func() {
			awaitOthers := sync.OnceFunc(func() { checked.Done(); checked.Wait() })
			total, err := m.AddIf(t.Context(), name, 1, ttl, func(old int64) error {
				awaitOthers() // the first call holds no lock
				return belowThree(old)
			})
			if err == nil {
				totals[i] = total
			} else if total != 3 || !errors.Is(err, errAtLimit) {
				t.Errorf("AddIf(%q) = %d, %v, want success or a refusal of 3", name, total, err)
			}
		})
	}
	done.Wait()
	totals = slices.DeleteFunc(totals, func(total int64) bool { return total == 0 })
	if slices.Sort(totals); !slices.Equal(totals, []int64{1, 2, 3}) || m.Value(name) != 3 {
		t.Errorf("the accepted calls for %q returned %v and Value = %d, want [1 2 3] and 3", name, totals, m.Value(name))
	}
}

func TestCounterLimitHoldsInBursts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a", fixture.Dir(t.TempDir()))
		var m model.Counter
		fixture.Must(t, a.Attach("c", &m))
		for _, ttl := range []time.Duration{0, time.Minute} {
			name := fmt.Sprint(ttl)
			wantThreeOfBurst(t, &m, name, ttl)
			fixture.Must(t, m.Delete(t.Context(), name))
			wantThreeOfBurst(t, &m, name, ttl)
			fixture.Must(t, m.Reset(t.Context(), name))
			wantThreeOfBurst(t, &m, name, ttl)
		}
		wantThreeOfBurst(t, &m, "expires", time.Second)
		fixture.Eventually(t, time.Minute, "the counter expires", func() bool { return m.Value("expires") == 0 })
		wantThreeOfBurst(t, &m, "expires", time.Second)
	})
}

// Around the deadline, an amount either still counts and is extended, or is gone for good.
func TestCounterLimitAtExpiry(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a")
		var m model.Counter
		fixture.Must(t, a.Attach("c", &m))
		for late := -2 * time.Millisecond; late < 5*time.Millisecond; late += time.Millisecond / 2 {
			name := fmt.Sprint(late)
			fixture.Must(t, m.AddTTL(t.Context(), name, 2, time.Second))
			time.Sleep(time.Second + late)
			total, err := m.AddIf(t.Context(), name, 1, time.Hour, belowThree)
			time.Sleep(time.Second)
			if value := m.Value(name); err != nil || total != value || total != 1 && total != 3 {
				t.Errorf("AddIf %v after the deadline = %d, %v, and then Value = %d; want 1 or 3 from both", late, total, err, value)
			}
		}
	})
}

func TestCounterLimitWhileThrottled(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, a, b := startPair(t)
		var m model.Counter
		fixture.Must(t, a.Attach("c", &m))
		exhaust(t, a)
		wantThreeOfBurst(t, &m, "full", time.Hour)

		// A large edit overdraws the throttle for seconds. Once it has been sent, no write is free.
		fixture.Must(t, a.Map.Edit(t.Context(), func(e *model.MapEdit[string]) (err error) {
			for i := 0; i < 2000 && err == nil; i++ {
				err = e.Set(fmt.Sprint(i), "v")
			}
			return err
		}))
		fixture.Eventually(t, time.Minute, "b has the edit", b.Has("1999", "v"))
		if total, err := m.AddIf(within(t, time.Microsecond), "new", 1, 0, belowThree); total != 0 || !errors.Is(err, gossip.ErrThrottled) {
			t.Errorf("AddIf below the limit = %d, %v, want 0 and ErrThrottled", total, err)
		}
		if total, err := m.AddIf(within(t, time.Microsecond), "full", 1, 0, belowThree); total != 3 || !errors.Is(err, errAtLimit) {
			t.Errorf("AddIf at the limit = %d, %v, want a refusal of 3 without waiting", total, err)
		}
	})
}

// An addition counts toward the limit before it is stored, and a refusal does not wait for the disk.
func TestCounterLimitWithBlockedDisk(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var disk faultyDisk
		a := fixture.Start(t, memnet.New(memnet.Config{}), "a", fixture.Dir(t.TempDir()), disk.use)
		var m model.Counter
		fixture.Must(t, a.Attach("c", &m))
		defer disk.hold()()
		if total, err := m.AddIf(within(t, time.Second), "k", 3, 0, belowThree); total != 3 || !errors.Is(err, gossip.ErrNotDurable) {
			t.Errorf("AddIf = %d, %v, want 3 and ErrNotDurable", total, err)
		}
		if total, err := m.AddIf(t.Context(), "k", 1, 0, belowThree); total != 3 || !errors.Is(err, errAtLimit) {
			t.Errorf("AddIf at the limit = %d, %v, want a refusal of 3", total, err)
		}
	})
}
