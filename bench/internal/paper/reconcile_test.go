package paper

import (
	"math"
	"slices"
	"testing"
)

// The synthetic stale count is 400 until second 25, rises by 40 per second to 2,400 at second 75,
// and falls back to 400 by 100 per second.
func TestReconciled(t *testing.T) {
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
	if got := r.steady(); got != 400 {
		t.Errorf("steady %v, want 400", got)
	}
	if peak, at := r.peak(); peak != 2400 || at != 75 {
		t.Errorf("peak %v at %d, want 2400 at 75", peak, at)
	}
	// 5% of the rise is 100, which remains one second before the end of the fall.
	if got := r.recoveryTime(); got != 94 {
		t.Errorf("recovered at %v, want 94", got)
	}
	if got := r.strictRecoveryTime(); got != 95 { // 440 lies between the values of 94 and 95 s
		t.Errorf("settled at %v, want 95", got)
	}
	if got := r.stalenessAt99(); got != 99 {
		t.Errorf("max staleness around 99 s: %v, want 99", got)
	}
	if got := r.maxLightStaleness(); got != 3 {
		t.Errorf("light writers' worst staleness %v, want 3, which the lower half has", got)
	}
	r.stale.values = slices.Repeat([]float64{400}, reconcileEnd+1)
	r.stale.values[80] = 5000
	for i := 81; i <= reconcileEnd; i++ {
		r.stale.values[i] = 4999
	}
	if got := r.recoveryTime(); got != 75 {
		t.Errorf("recovered at %v, want 75: it was never away before", got)
	}
	r.stale.values[75], r.stale.values[76], r.stale.values[77], r.stale.values[78], r.stale.values[79] = 5000, 5000, 5000, 5000, 5000
	if got := r.recoveryTime(); !math.IsNaN(got) {
		t.Errorf("recovered at %v, want never", got)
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
				t.Errorf("%s: participant %d wrote %.3f of all, want %.3f", tt.name, i, got, tt.share[i])
			}
		}
	}
}
