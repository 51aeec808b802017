package links

import (
	"testing"
	"time"
)

// A full window grows while the RTT is at its minimum, shrinks while the RTT is higher, and stays
// within its bounds.
func TestWindowFollowsReceipts(t *testing.T) {
	t.Parallel()
	w := window{size: initialWindow}
	now, number := time.UnixMilli(1_700_000_000_000), uint64(0)
	for _, step := range []struct {
		receipts int
		after    time.Duration
		fills    bool
		grows    int // 1 to grow, 0 to stay, -1 to shrink
	}{
		{10, 5 * time.Millisecond, true, 1},
		{10, 5 * time.Millisecond, false, 0},
		{2, 80 * time.Millisecond, true, -1},
		{100, 80 * time.Millisecond, true, -1},
		{200, 5 * time.Millisecond, true, 1},
	} {
		before := w.Size()
		for range step.receipts {
			weight := w.Size()
			if !step.fills {
				weight /= 3
			}
			number++
			w.add(Flight{Number: number, Weight: weight, At: now}, true)
			now = now.Add(step.after)
			if !w.Acknowledge(now, number) || w.IsFull() {
				t.Fatalf("%+v: the receipt freed no room", step)
			}
			if w.Size() < minWindow || w.Size() > maxWindow {
				t.Fatalf("%+v: Size() = %d, want %d to %d", step, w.Size(), minWindow, maxWindow)
			}
		}
		if got := w.Size() - before; got*step.grows < 0 || (got == 0) != (step.grows == 0) {
			t.Errorf("%+v: the window went from %d to %d", step, before, w.Size())
		}
		if err := w.check(); err != nil {
			t.Error(err)
		}
	}
}

// Late receipts pause a link only if its messages are mostly superseded.
func TestLinkPauses(t *testing.T) {
	t.Parallel()
	for _, superseded := range []bool{false, true} {
		w := window{size: initialWindow}
		now := time.UnixMilli(1_700_000_000_000)
		for number := range uint64(20) {
			w.add(Flight{Number: number + 1, Weight: 100, At: now, MostlySuperseded: superseded}, true)
			late := time.Duration(number%2) * 50 * time.Millisecond
			now = now.Add(time.Millisecond + late)
			w.Acknowledge(now, number+1)
		}
		if paused := now.Before(w.pausedUntil); paused != superseded || w.pausedUntil.Sub(now) > maxPause {
			t.Errorf("paused = %t for %v, want %t for at most %v", paused, w.pausedUntil.Sub(now), superseded, maxPause)
		}
	}
}

// A full window is emptied if no receipt arrives within the timeout.
func TestLostReceipts(t *testing.T) {
	t.Parallel()
	w := window{size: initialWindow}
	now := time.UnixMilli(1_700_000_000_000)
	w.progressAt = now
	w.add(Flight{Number: 1, Weight: initialWindow, At: now}, true)
	for _, tt := range []struct {
		after time.Duration
		full  bool
	}{{time.Second, true}, {5 * time.Second, false}} {
		if w.expire(now.Add(tt.after), 5*time.Second); w.IsFull() != tt.full {
			t.Errorf("after %v: full %t, want %t", tt.after, w.IsFull(), tt.full)
		}
	}
}
