package paper

import (
	"os"
	"slices"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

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
