package main

import (
	"testing"
	"time"
)

// A terminal gets four frames per second. Frames that were missed during a stall are skipped.
func TestFrameRate(t *testing.T) {
	ft := &fakeTerminal{t: t, cols: 120, rows: 40}
	mon := newMonitor(fleet{{name: "n1"}}, newLedger(), nil, newView(ft))
	begin := time.Now()
	mon.start(begin, "title")
	for _, tt := range []struct{ fromMillis, toMillis, frames int }{{0, 3000, 12}, {8000, 8100, 1}} {
		before := ft.writes
		for ms := tt.fromMillis; ms <= tt.toMillis; ms++ {
			mon.tick(begin.Add(time.Duration(ms) * time.Millisecond))
		}
		if got := ft.writes - before; got != tt.frames {
			t.Errorf("got %d frames from %d to %d ms, want %d", got, tt.fromMillis, tt.toMillis, tt.frames)
		}
	}
}

func TestQuantile(t *testing.T) {
	h := histogram{bounds: []float64{0.01, 0.1, 1}, counts: []float64{50, 90, 100}}
	for q, want := range map[float64]string{0.25: "5ms", 0.5: "10ms", 0.9: "100ms", 0.95: "550ms"} {
		if got := h.quantile(q); got != want {
			t.Errorf("quantile(%v) = %s, want %s", q, got, want)
		}
	}
	if got := h.minus(h).quantile(0.5); got != "-" {
		t.Errorf("quantile of an empty histogram = %s, want -", got)
	}
}
