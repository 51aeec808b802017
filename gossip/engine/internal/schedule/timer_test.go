package schedule

import (
	"slices"
	"testing"
	"time"
)

func TestTimer(t *testing.T) {
	now := time.Unix(100, 0)
	timer := NewTimer(now, 0, 1, 4, 16)
	check := func(step string, want ...time.Duration) {
		t.Helper()
		var got []time.Duration
		for range want {
			got = append(got, timer.Next().Sub(timer.Last()))
			now = timer.Next()
			timer.Start(now, false)
		}
		if !slices.Equal(got, want) {
			t.Errorf("times between rounds %s = %d, want %d", step, got, want)
		}
	}
	check("at first", 0, 4, 4)
	timer.Hurry(now, 1)
	check("after Hurry", 1, 1, 1, 1, 2, 4, 4)
	for range 3 {
		timer.Relax()
	}
	check("after Relax", 16, 16)
	timer.Wake()
	check("after Wake", 4, 4)
	timer.CheckClock(now.Add(-time.Hour))
	check("after the clock was set back", 0, 4)
}

// A round that a live update makes overdue waits until that update has had time to arrive.
func TestWakeSoon(t *testing.T) {
	start := time.UnixMilli(0)
	for after, want := range map[time.Duration]time.Duration{0: time.Second, 1500 * time.Millisecond: 1520 * time.Millisecond} {
		timer := NewTimer(start, 0, 20*time.Millisecond, time.Second, 4*time.Second)
		timer.Relax()
		if timer.WakeSoon(start.Add(after)); timer.Next().Sub(start) != want {
			t.Errorf("woken after %v, the next round is at %v, want %v", after, timer.Next().Sub(start), want)
		}
	}
}

func TestBriefHurryKeepsLongerOne(t *testing.T) {
	for _, tt := range []struct {
		isHurried bool
		want      int
	}{{false, 4}, {true, 9}} {
		var now time.Time
		timer := NewTimer(now, 0, time.Millisecond, time.Second, time.Minute)
		if tt.isHurried {
			timer.Hurry(now, 100)
		}
		timer.HurryBriefly(now, 100)

		rounds := 0
		for ; timer.IsEager(); rounds++ {
			timer.Start(timer.Next(), false)
		}
		if rounds != tt.want {
			t.Errorf("after a full hurry: %t; got %d eager rounds, want %d", tt.isHurried, rounds, tt.want)
		}
	}
}
