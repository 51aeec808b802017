package core_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core/coretest"
)

type slowClock struct{ behind time.Duration }

func (c *slowClock) Shows(now time.Time) time.Time { return now.Add(-c.behind) }

// startWithTTL returns an engine without a timer, and with a value "old" that expires in a second.
func startWithTTL(t *testing.T, wall *slowClock) *coretest.Engine {
	e := coretest.New(t, "a", func(c *engine.Config) { c.Clock = wall })
	setTTL(t, e, "old", time.Second)
	return e
}

func setTTL(t *testing.T, e *coretest.Engine, key string, ttl time.Duration) {
	t.Helper()
	if err := e.Map.SetTTL(t.Context(), key, "v", ttl); err != nil {
		t.Fatal(err)
	}
}

// After the wall clock steps back, an overdue value stays hidden, and a new one lasts.
func TestOverdueValueStaysHiddenAfterStepBack(t *testing.T) {
	for _, step := range []time.Duration{50 * time.Millisecond, 5 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var wall slowClock
			e := startWithTTL(t, &wall)
			time.Sleep(time.Second - time.Microsecond)
			if got := e.Core.Overdue(); got != 0 {
				t.Fatalf("Overdue = %v before the end of the TTL, want 0", got)
			}
			time.Sleep(2 * time.Millisecond)

			wall.behind = step
			setTTL(t, e, "new", 2*time.Second)
			e.Core.ExpireThrough(e.Core.Overdue())
			if all := e.Map.GetAll("old", "new"); len(all) != 1 || all["new"] != "v" {
				t.Errorf("after a step of %v, the map has %v, want only the new key", step, all)
			}
		})
	}
}

// The engine reissues its writes with earlier times after a large step back. They must not expire
// because a renewed value's first TTL was due at that moment.
func TestStepBackKeepsRenewedValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wall slowClock
		e := startWithTTL(t, &wall)
		setTTL(t, e, "old", time.Minute)
		time.Sleep(2 * time.Second)

		wall.behind = time.Hour
		if err := e.Core.Do(e.Tick); err != nil {
			t.Fatal(err)
		}
		e.Core.ExpireThrough(e.Core.Overdue())
		if _, ok := e.Map.Get("old"); !ok {
			t.Error("the renewed value has expired")
		}
	})
}
