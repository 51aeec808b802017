package stats

import (
	"slices"
	"testing"
	"time"
)

// A persistent condition is logged immediately, and then with exponential backoff up to the
// maximum.
func TestReminder(t *testing.T) {
	begin := time.Unix(1000, 0)
	dueAt := func(r *Reminder, from, to time.Duration) (at []time.Duration) {
		for d := from; d <= to; d += time.Second {
			if r.IsDue(begin.Add(d)) {
				at = append(at, d/time.Second)
			}
		}
		return at
	}
	var r Reminder
	want := []time.Duration{0, 10, 30, 70, 150, 310, 630, 1230, 1830}
	if got := dueAt(&r, 0, 2000*time.Second); !slices.Equal(got, want) {
		t.Errorf("logged after %d s, want %d", got, want)
	}
	r.Reset(begin.Add(2000 * time.Second))
	want = []time.Duration{2010, 2020, 2040}
	if got := dueAt(&r, 2000*time.Second, 2060*time.Second); !slices.Equal(got, want) {
		t.Errorf("after Reset: logged after %d s, want %d", got, want)
	}
}

func TestEveryCounterHasAName(t *testing.T) {
	c := New(nil)
	for i := range numCounters {
		c.Inc(i)
	}
	if got := c.Values(); len(got) != int(numCounters) || got[""] != 0 {
		t.Errorf("Values() = %v, want %d distinct names", got, numCounters)
	}
}
