package paper

import (
	"math"
	"slices"
	"testing"
)

// The synthetic stale count is 400 until second 25, rises by 40 per second to 2,400 at second 75,
// and falls back to 400 by 100 per second.
func TestReconcileResult(t *testing.T) {
	r := newReconcileResult("x")
	for at := range reconcileEnd + 1 {
		v := 400.0
		switch {
		case at > peakStart && at <= peakEnd:
			v += 40 * float64(at-peakStart)
		case at > peakEnd:
			v = max(400, 2400-100*float64(at-peakEnd))
		}
		r.record(lag{stale: v, staleness: []float64{1, float64(at), 3, 2}})
	}
	check := func(name string, got, want float64) {
		t.Helper()
		if got != want {
			t.Errorf("%s = %v, want %v", name, got, want)
		}
	}
	peak, at := r.peak()
	check("steady", r.steady(), 400)
	check("peak", peak, 2400)
	check("time of the peak", float64(at), 75)
	check("recoveryTime", r.recoveryTime(), 94)             // 5% of the rise is 100, which remains at 94 s
	check("strictRecoveryTime", r.strictRecoveryTime(), 95) // 440 lies between the values at 94 and 95 s
	check("stalenessAt99", r.stalenessAt99(), 99)
	check("maxLightStaleness", r.maxLightStaleness(), 3) // the last two writers are light

	r.stale.values = slices.Repeat([]float64{400}, reconcileEnd+1)
	r.stale.values[80] = 5000
	for i := 81; i <= reconcileEnd; i++ {
		r.stale.values[i] = 4999
	}
	check("recoveryTime before a late rise", r.recoveryTime(), 75)
	copy(r.stale.values[75:], slices.Repeat([]float64{5000}, 5))
	if got := r.recoveryTime(); !math.IsNaN(got) {
		t.Errorf("recoveryTime without a recovery = %v, want NaN", got)
	}
}

func TestWritesIn(t *testing.T) {
	for _, tt := range []struct{ t, want int }{{0, 1}, {24, 1}, {25, 2}, {74, 2}, {75, 1}, {119, 1}, {120, 0}, {150, 0}} {
		if got := writesIn(tt.t); got != tt.want {
			t.Errorf("writesIn(%d) = %d, want %d", tt.t, got, tt.want)
		}
	}
}

// Both loads make the same number of writes, and distribute them according to their weights.
func TestLoads(t *testing.T) {
	t.Parallel()
	const seconds, n = 300, 4
	for _, tt := range []struct {
		name  string
		load  load
		share [n]float64
	}{
		{"even", evenLoad, [n]float64{.25, .25, .25, .25}},
		{"zipf", zipfLoad, [n]float64{12. / 25, 6. / 25, 4. / 25, 3. / 25}},
	} {
		s, err := newSimulation(clusterSize{nodes: n, keys: 8, budget: 100}, 0, 1, randomPartners, nil)
		if err != nil {
			t.Fatal(err)
		}
		err = s.run(t.Context(), seconds, func(at int) {
			if at < seconds {
				tt.load(s, 2)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		total := 0
		for i := range n {
			total += len(s.log.writers[i].times)
		}
		if total != 2*n*seconds {
			t.Errorf("%s: %d writes, want %d", tt.name, total, 2*n*seconds)
		}
		for i := range n {
			got := float64(len(s.log.writers[i].times)) / float64(total)
			if math.Abs(got-tt.share[i]) > 0.03 {
				t.Errorf("%s: participant %d made %.3f of the writes, want %.3f", tt.name, i, got, tt.share[i])
			}
		}
	}
}
