package paper

import (
	"math"
	"testing"
)

func TestControlResult(t *testing.T) {
	var c controlResult
	for at := range controlEnd + 1 {
		rates := []float64{1, 1}
		staleness := 5.0
		switch {
		case at == 40: // ignored, because the rates are still converging
			rates = []float64{1, 0}
		case at == 100:
			rates, staleness = []float64{0.2, 0.2}, 20
		case at == 135:
			staleness = 7
		case at >= finalStart:
			rates = []float64{1, 2}
		}
		c.record(rates, staleness)
	}
	for _, tt := range []struct {
		name      string
		got, want float64
	}{
		{"rate at 90 s", c.rateAt90(), 1},
		{"rate from 150 s on", c.finalRate(), 1.5},
		{"lowest", c.lowestRate(), 0.2},
		{"Jain's index", c.fairness(), 0.9},
		{"max staleness", c.maxStaleness(), 7},
		{"typical staleness", c.medianStaleness(), 5},
		{"spike", c.spikeStaleness(), 20},
	} {
		if math.Abs(tt.got-tt.want) > 1e-9 {
			t.Errorf("%s: %v, want %v", tt.name, tt.got, tt.want)
		}
	}
}

// The capacity formula gives the expected values for the paper's parameters.
func TestCapacity(t *testing.T) {
	size := clusterSize{nodes: 128, budget: 100}
	for _, tt := range []struct {
		t    int
		want float64
	}{{0, 1.575}, {89, 1.575}, {90, 0.787}, {180, 0.787}} {
		if got := size.capacity(tt.t); math.Abs(got-tt.want) > 0.001 {
			t.Errorf("capacity at %d s: %.4f, want %.3f", tt.t, got, tt.want)
		}
	}
}

func TestDesiredRate(t *testing.T) {
	size := clusterSize{nodes: 4, budget: 30}
	if modest, greedy := desiredRate(size, 0), desiredRate(size, 1); modest != 4 || greedy != greedyRate {
		t.Errorf("desired rates of participants 0 and 1 = %v and %v, want 4 (a fifth of 20) and %v", modest, greedy, greedyRate)
	}
}
