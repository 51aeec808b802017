package pack

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// Each version's arrival time lies within its range, and there are at most maxArrivals ranges.
func TestArrivals(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var a Arrivals
		var at []clock.Timestamp // of version i+1
		now := time.UnixMilli(1_700_000_000_000)
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			now = now.Add(time.Duration(rapid.IntRange(0, 100_000).Draw(t, "pause")) * time.Millisecond)
			for range rapid.IntRange(0, 4).Draw(t, "updates") {
				at = append(at, clock.TimestampOf(now))
			}
			a.Record(clock.Version(len(at)), now)
			if len(a) > maxArrivals {
				t.Fatalf("%d ranges, want at most %d", len(a), maxArrivals)
			}
			for v, want := range at {
				early, late := a.clamp(clock.Version(v+1), 0, 0), a.clamp(clock.Version(v+1), ^clock.Timestamp(0), 0)
				if early > want || want > late {
					t.Fatalf("version %d arrived at %v, but was recorded from %v to %v in %v", v+1, want, early, late, a)
				}
			}
		}
	})
}

// With an update every second, no range spans much more time than its age.
func TestArrivalsPrecision(t *testing.T) {
	t.Parallel()
	var a Arrivals
	now := time.UnixMilli(1_700_000_000_000)
	for v := range clock.Version(3600) {
		now = now.Add(time.Second)
		a.Record(v+1, now)
		if v < 100 {
			continue
		}
		for _, r := range a[1:] {
			if took, ago := r.until.Time().Sub(r.since.Time()), now.Sub(r.until.Time())+time.Second; took > ago*5/4 {
				t.Fatalf("after %d s, versions up to %d took %v and arrived %v ago", v+1, r.through, took, ago)
			}
		}
	}
}

func TestArrivalsClamp(t *testing.T) {
	t.Parallel()
	start := time.UnixMilli(1_700_000_000_000)
	at := func(s float64) clock.Timestamp {
		return clock.TimestampOf(start.Add(time.Duration(s * float64(time.Second))))
	}
	var a Arrivals
	if got := a.clamp(1, at(-99), maxBackdating); got != at(-99) {
		t.Errorf("clamp without arrivals = %v, want %v", got, at(-99))
	}
	a.Record(0, start) // version 0 is ignored
	a.Record(3, start)
	a.Record(3, start.Add(time.Minute))
	a.Record(5, start.Add(2*time.Minute))
	for _, tt := range []struct {
		version  clock.Version
		at, want clock.Timestamp
	}{
		{1, at(-10), at(-10)},
		{3, at(-30), at(-30)},
		{3, at(-30.001), at(-30)},
		{3, at(-3600), at(-30)},
		{3, at(0.001), at(0)},
		{3, at(3600), at(0)},
		{4, at(-3600), at(90)},
		{5, at(119), at(119)},
		{5, at(3600), at(120)},
		{6, at(-3600), at(-3600)}, // not recorded yet
	} {
		if got := a.clamp(tt.version, tt.at, maxBackdating); got != tt.want {
			t.Errorf("clamp(%d, %v) = %v, want %v", tt.version, tt.at, got, tt.want)
		}
	}
	a.Record(6, start.Add(time.Minute)) // the clock was set back
	if got, want := a.clamp(5, at(3600), maxBackdating), at(60); got != want {
		t.Errorf("after the clock was set back: %v, want %v", got, want)
	}
	a.Record(2, start.Add(time.Minute)) // the replica was reset
	if len(a) != 1 || a.clamp(1, 0, 0) != at(60) {
		t.Errorf("after a reset: got %v, want one range at 60 s", a)
	}
}
