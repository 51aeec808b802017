//go:build long || race

// CI runs these tests only with the race detector.

package swim

import (
	"testing"
	"time"
)

func TestBurstMeter(t *testing.T) {
	t.Parallel()
	m, now := burstMeter{interval: time.Second}, time.Unix(1000, 0)
	for _, tt := range []struct {
		joins int
		apart time.Duration
		slow  bool
		want  float64
	}{
		{100, time.Second, false, 1},
		{1000, 0, false, maxBurst},
		{1, maxBurst * time.Second, true, maxBurst},
		{1, maxBurst * time.Second, false, 1},
		{1000, 0, false, maxBurst},
		{1, time.Hour, true, 1},
	} {
		var got float64
		for range tt.joins {
			now = now.Add(tt.apart)
			got = m.add(now, tt.slow)
		}
		if got != tt.want {
			t.Errorf("after %d joins %v apart (slow: %t), the burst has size %v, want %v", tt.joins, tt.apart, tt.slow, got, tt.want)
		}
	}
}
