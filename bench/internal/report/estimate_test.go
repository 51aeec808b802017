package report

import (
	"testing"
	"time"
)

// The bounds have the ranks of the two-sided sign test.
func TestEstimateMedian(t *testing.T) {
	for n, want := range map[int]string{1: "–", 5: "–", 6: "1 to 6", 9: "2 to 8", 20: "6 to 15", 100: "40 to 61", 2000: "956 to 1,045"} {
		var values []float64
		for i := range n {
			values = append(values, float64(n-i))
		}
		if e := EstimateMedian(values); e.Interval(0) != want || e.Median != float64(n+1)/2 {
			t.Errorf("EstimateMedian(1 to %d) = %+v, want the middle and the interval %s", n, e, want)
		}
	}
}

func TestEnough(t *testing.T) {
	narrow, wide := Estimate{10, 2, 1.91, 2.09}, Estimate{10, 0.5, 0.47, 0.53}
	for _, tt := range []struct {
		runs    int
		elapsed time.Duration
		ratio   Estimate
		want    bool
	}{
		{9, time.Hour, narrow, false},
		{10, 0, narrow, true},
		{10, time.Minute, wide, false},
		{10, 2 * time.Minute, wide, true},
		{10, 0, EstimateMedian(nil), true},
		{10, 0, EstimateMedian([]float64{1}), false},
	} {
		if got := Enough(tt.runs, 2, tt.elapsed, []Estimate{narrow, tt.ratio}); got != tt.want {
			t.Errorf("Enough = %t for %+v", got, tt)
		}
	}
}
