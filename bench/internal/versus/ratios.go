package versus

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/versus/probe"
)

// A comparison is one metric of one benchmark, in a release and in the working tree. Values that were
// not measured are NaN.
type comparison struct {
	Release   string `json:"release"`
	Benchmark string `json:"benchmark"`
	Metric    string `json:"metric"`
	Supported bool   `json:"supported"` // the release can run the benchmark

	// Old and New are the medians of the release and the working tree.
	Old report.Number `json:"old"`
	New report.Number `json:"new"`
	// Ratio is the median of the ratios within each round, and Min and Max are their range.
	Ratio report.Number `json:"ratio"`
	Min   report.Number `json:"min"`
	Max   report.Number `json:"max"`
	// Low and High are the 95% confidence interval of Ratio.
	Low    report.Number `json:"low"`
	High   report.Number `json:"high"`
	Rounds int           `json:"rounds"` // number of ratios
}

func compare(tree, release *side, benchmark, metric string) comparison {
	c := comparison{Release: release.name, Benchmark: benchmark, Metric: metric}
	var olds, news, ratios []float64
	for i := range tree.rounds {
		c.Supported = c.Supported || release.rounds[i][benchmark] != nil
		before, hasBefore := release.rounds[i][benchmark][metric]
		after, hasAfter := tree.rounds[i][benchmark][metric]
		if hasBefore {
			olds = append(olds, before)
		}
		if hasAfter {
			news = append(news, after)
		}
		if hasBefore && hasAfter && before >= negligible {
			ratios = append(ratios, after/before)
		}
	}
	quantile := func(values []float64, q float64) report.Number { return report.Number(report.Quantile(values, q)) }
	c.Old, c.New = quantile(olds, 0.5), quantile(news, 0.5)
	c.Ratio = quantile(ratios, 0.5)
	c.Min = quantile(ratios, 0)
	c.Max = quantile(ratios, 1)
	e := report.EstimateMedian(ratios)
	c.Low = report.Number(e.Low)
	c.High = report.Number(e.High)
	c.Rounds = e.N
	return c
}

func (c comparison) estimate() report.Estimate {
	return report.Estimate{N: c.Rounds, Median: float64(c.Ratio), Low: float64(c.Low), High: float64(c.High)}
}

// timeRatios returns the ratios of all times that a case measures.
func timeRatios(tree *side, releases []*side, c probe.Case) (ratios []report.Estimate) {
	for _, release := range releases {
		for _, name := range c.Benchmarks {
			ratios = append(ratios, compare(tree, release, name, probe.Elapsed).estimate(), compare(tree, release, name, probe.CPU).estimate())
		}
	}
	return ratios
}

// negligible is the cost per operation below which a ratio would only compare background work.
const negligible = 0.05

func (c comparison) measured() bool { return !math.IsNaN(float64(c.New)) }

// print prints the comparisons with each release.
func (o options) print(w io.Writer, tree *side, releases []*side) error {
	var operations, workloads []string
	for _, c := range o.cases {
		if c.IsWorkload() {
			workloads = append(workloads, c.Benchmarks...)
		} else {
			operations = append(operations, c.Benchmarks...)
		}
	}
	for _, release := range releases {
		if o.json {
			if err := printJSON(w, tree, release, slices.Concat(operations, workloads)); err != nil {
				return err
			}
			continue
		}
		if len(operations) > 0 {
			t := table(tree, release, operations)
			t.Title = fmt.Sprintf("Median cost per operation in %s (old) and in the working tree (new), with %s keys; a ratio below 1 is a gain", release.name, report.Fixed(o.keys, 0))
			t.Print(w)
		}
		if len(workloads) > 0 {
			t := workloadTable(tree, release, workloads)
			t.Title = fmt.Sprintf("Median cost of all nodes over %.0f virtual minutes in %s (old) and in the working tree (new), with -n %d", probe.Period.Minutes(), release.name, o.keys)
			t.Print(w)
		}
	}
	return nil
}

func printJSON(w io.Writer, tree, release *side, benchmarks []string) error {
	for _, name := range benchmarks {
		for _, metric := range []string{probe.Elapsed, probe.CPU, probe.Allocs, probe.Bytes, probe.Heap, probe.Sent} {
			if c := compare(tree, release, name, metric); c.measured() {
				if err := json.NewEncoder(w).Encode(c); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// table returns a table with a row for the main metric of each benchmark, which is usually CPU time. A
// catch-up also has a row for its elapsed time, because it runs on several cores.
func table(tree, release *side, benchmarks []string) *report.Table {
	t := &report.Table{Header: []string{"benchmark", "metric", "old", "new", "new ÷ old", "95% interval", "rounds", "allocations: old → new (ratio)", "bytes allocated"}, TextColumns: 1}
	for _, name := range benchmarks {
		get := func(metric string) comparison { return compare(tree, release, name, metric) }
		add := func(label string, c comparison) {
			spread := c.estimate().Interval(2)
			if !c.Supported {
				spread = "not in release"
			}
			t.Add(name, label, report.Fixed(c.Old, 0), report.Fixed(c.New, 0), report.Fixed(c.Ratio, 2), spread, report.Fixed(c.Rounds, 0),
				get(probe.Allocs).change(1), get(probe.Bytes).change(0))
		}
		elapsed := get(probe.Elapsed)
		cpu := get(probe.CPU)
		heap := get(probe.Heap)
		if elapsed.measured() && (name == "catchup" || !cpu.measured()) {
			add("elapsed ns", elapsed)
		}
		switch {
		case heap.measured():
			add("heap bytes", heap)
		case cpu.measured() || !elapsed.measured():
			add("CPU ns", cpu)
		}
	}
	return t
}

// workloadTable returns a table with the traffic, CPU time, and heap of each benchmark. It shows
// the range of the ratios, because a median would hide a cost that only some clusters have.
func workloadTable(tree, release *side, benchmarks []string) *report.Table {
	metrics := []struct {
		name, label string
		unit        report.Number
	}{
		{probe.Sent, "sent kB", 1e3},
		{probe.CPU, "CPU ms", 1e6},
		{probe.Heap, "heap kB", 1e3},
	}

	t := &report.Table{Header: []string{"workload", "metric", "old", "new", "new ÷ old", "range", "rounds"}, TextColumns: 1}
	for _, name := range benchmarks {
		for _, m := range metrics {
			c := compare(tree, release, name, m.name)
			spread := report.Fixed(c.Min, 2) + " to " + report.Fixed(c.Max, 2)
			if !c.Supported {
				spread = "not in release"
			}
			t.Add(name, m.label, report.Fixed(c.Old/m.unit, 0), report.Fixed(c.New/m.unit, 0), report.Fixed(c.Ratio, 2), spread, report.Fixed(c.Rounds, 0))
		}
	}
	return t
}

// change formats both values and their ratio.
func (c comparison) change(decimals int) string {
	if !c.measured() {
		return ""
	}
	return fmt.Sprintf("%s → %s %6s", report.Fixed(c.Old, decimals), report.Fixed(c.New, decimals), "("+report.Fixed(c.Ratio, 2)+")")
}
