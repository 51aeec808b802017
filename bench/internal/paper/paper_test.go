//go:build long

package paper

import (
	"math"
	"os"
	"slices"
	"testing"
)

// The same seed repeats a run, and another seed changes it.
func TestSeeds(t *testing.T) {
	t.Parallel()
	size := clusterSize{nodes: 6, keys: 8, budget: 5}
	for _, o := range slices.Concat(baselines, engineOrders) {
		var runs []reconcileResult
		for _, seed := range []int64{1, 1, 2} {
			r, err := o.reconcile(t.Context(), o.name, size, evenLoad, seed)
			if err != nil {
				t.Fatal(err)
			}
			runs = append(runs, r)
		}
		if !slices.Equal(runs[0].stale.values, runs[1].stale.values) || slices.Equal(runs[0].stale.values, runs[2].stale.values) {
			t.Errorf("%s: stale counts with seeds 1, 1, and 2, want only the last to differ:\n%v\n%v\n%v", o.name, runs[0].stale.values, runs[1].stale.values, runs[2].stale.values)
		}
	}
}

// Without -out, -quick must not overwrite the figures in the repository.
func TestQuickWritesNothing(t *testing.T) {
	o, err := parseFlags([]string{"-quick"}, t.Output())
	if err != nil || o.out != "" {
		t.Errorf("parseFlags(-quick): out = %q, error %v; want neither", o.out, err)
	}
	o, err = parseFlags(nil, t.Output())
	if err != nil || o.out == "" || o.seed != 1 {
		t.Errorf("parseFlags() = %+v, %v; want an output directory and seed 1", o, err)
	}
}

func TestDefaultOutDir(t *testing.T) {
	t.Chdir(t.TempDir())
	if got := defaultOutDir(); got != "." {
		t.Errorf(`defaultOutDir() outside the repository = %q, want "."`, got)
	}
	if err := os.Mkdir("bench", 0o700); err != nil {
		t.Fatal(err)
	}
	if got := defaultOutDir(); got != "bench/figures" {
		t.Errorf(`defaultOutDir() in the repository = %q, want "bench/figures"`, got)
	}
}

// The write log agrees with the engines.
func TestSimulationLag(t *testing.T) {
	s, err := newSimulation(clusterSize{nodes: 5, keys: 4, budget: 100}, 0, 1, randomPartners, nil)
	if err != nil {
		t.Fatal(err)
	}
	stale := 0.0
	err = s.run(t.Context(), 30, func(at int) {
		l := s.lag()
		stale += l.stale
		if at < 10 {
			evenLoad(s, 3)
		}
		if at == 30 && (l.stale != 0 || slices.Max(l.staleness) != 0) {
			t.Errorf("20 s after the last write: # stale %v, max staleness %v; want 0 and 0", l.stale, slices.Max(l.staleness))
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if stale == 0 {
		t.Error("the stale count was always 0, want more while participants write")
	}
	for i, n := range s.sim.Nodes() {
		if got, want := int(n.Engine().Vector().Version(s.replicas[i])), len(s.log.writers[i].times); got != want {
			t.Errorf("participant %d has version %d, want %d as in the write log", i, got, want)
		}
	}
}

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
		r.record(lag{stale: v, staleness: []float64{1, float64(at), 2, 2}, lightStaleness: []float64{1, 3, 0, 2}})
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
	check("worst reader at 99 s", around99(r.staleness.worst), 99)
	check("typical reader at 99 s", around99(r.staleness.typical), 26)
	check("maxLightStaleness", r.maxLightStaleness(), 3)

	r.stale.values = slices.Concat(slices.Repeat([]float64{400}, 80), []float64{5000}, slices.Repeat([]float64{4999}, reconcileEnd-80))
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
		c.record(rates, []float64{staleness, 0})
	}
	for _, tt := range []struct {
		name      string
		got, want float64
	}{
		{"rate at 90 s", c.rateAt90(), 1},
		{"rate from 150 s on", c.finalRate(), 1.5},
		{"lowest", c.lowestRate(), 0.2},
		{"Jain's index", c.fairness(), 0.9},
		{"max staleness", maxStaleness(c.staleness.worst), 7},
		{"median staleness", medianStaleness(c.staleness.worst), 5},
		{"spike", spikeStaleness(c.staleness.worst), 20},
		{"spike at the typical reader", spikeStaleness(c.staleness.typical), 10},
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
