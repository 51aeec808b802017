package paper

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// The phases of experiment 1 (section 3 of the paper), in seconds.
const (
	budgetStart  = 15 // exchanges are unlimited until then
	peakStart    = 25 // the write rate doubles
	peakEnd      = 75 // the write rate returns to normal
	writesEnd    = 120
	reconcileEnd = 150
)

// A reconcileResult holds one run of experiment 1, with one value per second.
type reconcileResult struct {
	stale          curve // the paper's "# stale": the mean number of outdated keys per participant
	staleness      stalenessCurves
	lightStaleness stalenessCurves // for the keys of light writers; empty for the baselines
}

// A load schedules the next second's writes, given their mean number per participant.
type load func(w *simulation, writes int)

// evenLoad is the paper's load, in which all participants write equally often.
func evenLoad(s *simulation, writes int) {
	for range writes {
		for i := range s.nodes {
			s.scheduleWrite(i)
		}
	}
}

// zipfLoad makes as many writes as evenLoad, but picks participant i with weight 1/(i+1).
func zipfLoad(s *simulation, writes int) {
	weight := sim.Zipf(1)
	sums := make([]float64, s.nodes)
	sum := 0.0
	for i := range sums {
		sum += weight(i)
		sums[i] = sum
	}
	for range writes * s.nodes {
		x := s.rng.Float64() * sum
		s.scheduleWrite(sort.Search(s.nodes-1, func(i int) bool { return sums[i] > x }))
	}
}

// isLight reports whether participant i of n is in the half that writes least under zipfLoad.
func isLight(i, n int) bool { return i >= n/2 }

// writesIn returns the number of writes per participant in second t.
func writesIn(t int) int {
	switch {
	case t >= writesEnd:
		return 0
	case t >= peakStart && t < peakEnd:
		return 2
	default:
		return 1
	}
}

func newReconcileResult(name string) reconcileResult {
	return reconcileResult{stale: curve{name: name}, staleness: newStalenessCurves(name), lightStaleness: newStalenessCurves(name)}
}

func (r *reconcileResult) record(l lag) {
	r.stale.values = append(r.stale.values, l.stale)
	r.staleness.record(l.staleness)
	if l.lightStaleness != nil {
		r.lightStaleness.record(l.lightStaleness)
	}
}

// steady returns the mean stale count under the normal load and the limited budget.
func (r *reconcileResult) steady() float64 {
	return report.Mean(r.stale.between(budgetStart+3, peakStart))
}

// peak returns the highest stale count before writes end, and the second in which it occurred.
func (r *reconcileResult) peak() (value float64, at int) {
	value = slices.Max(r.stale.values[:writesEnd])
	return value, slices.Index(r.stale.values, value)
}

// recoveryTime returns the first second after the load peak in which the stale count has lost 95%
// of its rise above the steady state, or NaN if there is none.
func (r *reconcileResult) recoveryTime() float64 {
	steady := r.steady()
	peak, _ := r.peak()
	return r.fallsTo(steady + 0.05*(peak-steady))
}

// strictRecoveryTime is like recoveryTime, but requires a count within 10% of the steady state.
func (r *reconcileResult) strictRecoveryTime() float64 { return r.fallsTo(1.1 * r.steady()) }

// fallsTo returns the first second after the load peak in which the stale count is at most limit,
// or NaN if there is none.
func (r *reconcileResult) fallsTo(limit float64) float64 {
	for t := peakEnd; t < len(r.stale.values); t++ {
		if r.stale.values[t] <= limit {
			return float64(t)
		}
	}
	return math.NaN()
}

// An ordering is a policy for which updates an exchange sends first, with the function that runs
// experiment 1 for it.
type ordering struct {
	name      string
	reconcile func(ctx context.Context, name string, sc clusterSize, write load, seed int64) (reconcileResult, error)
}

// baselines are the paper's idealized orderings, which need synchronized clocks and digests as
// large as the state.
var baselines = []ordering{{"precise-newest", runPrecise(false)}, {"precise-oldest", runPrecise(true)}}

// engineOrders are the orderings that the engine implements.
var engineOrders = []ordering{
	{"depth", runOnEngines(engine.Depth)},
	{"breadth", runOnEngines(engine.Breadth)},
	{"span", runOnEngines(engine.Span)},
	{"hybrid", runOnEngines(engine.Hybrid)},
}

// runOnEngines returns a function that runs experiment 1 on real engines.
func runOnEngines(order engine.Order) func(context.Context, string, clusterSize, load, int64) (reconcileResult, error) {
	return func(ctx context.Context, name string, size clusterSize, write load, seed int64) (reconcileResult, error) {
		s, err := newSimulation(size, order, seed, randomPartners, nil)
		if err != nil {
			return reconcileResult{}, err
		}
		out := newReconcileResult(name)
		err = s.run(ctx, reconcileEnd, func(t int) {
			switch t {
			case 0:
				s.codec.SetCost(0)
			case budgetStart:
				s.codec.SetCost(1)
			}
			out.record(s.lag())
			write(s, writesIn(t))
		})
		return out, err
	}
}

// runPrecise returns a function that runs experiment 1 on a baseline, always with an even load.
func runPrecise(oldest bool) func(context.Context, string, clusterSize, load, int64) (reconcileResult, error) {
	return func(ctx context.Context, name string, size clusterSize, _ load, seed int64) (reconcileResult, error) {
		p, err := sim.NewPrecise(sim.PreciseConfig{Seed: seed, Nodes: size.nodes, Keys: size.keys, Oldest: oldest, Rate: float64(writesIn(0))})
		if err != nil {
			return reconcileResult{}, err
		}
		out := newReconcileResult(name)
		for t := range reconcileEnd + 1 {
			if t == budgetStart {
				p.SetBudget(size.budget)
			}
			l := lag{staleness: make([]float64, size.nodes)}
			for i := range size.nodes {
				l.stale += float64(p.Stale(i)) / float64(size.nodes)
				l.staleness[i] = p.Staleness(i).Seconds()
			}
			out.record(l)
			p.SetRate(float64(writesIn(t + 1))) // the writes of second t are already scheduled
			p.Run(time.Second)
			if err := context.Cause(ctx); err != nil {
				return reconcileResult{}, err
			}
		}
		return out, nil
	}
}

// A publishedResult holds the values read from the paper's figures for one ordering.
type publishedResult struct {
	order                              string
	steady, peak, staleness, recovered float64
	peakStaleness                      float64 // NaN if it was not read
	late                               bool    // recovered is only a lower bound
}

// publishedOrders is sorted by peak.
var publishedOrders = []publishedResult{
	{order: "precise-newest", steady: 400, peak: 2050, staleness: 73, peakStaleness: math.NaN(), recovered: 100},
	{order: "depth", steady: 400, peak: 2200, staleness: 9, peakStaleness: 22, recovered: 100},
	{order: "breadth", steady: 400, peak: 3000, staleness: 60, peakStaleness: math.NaN(), recovered: 120, late: true},
	{order: "precise-oldest", steady: 400, peak: 3200, staleness: 43, peakStaleness: math.NaN(), recovered: 120, late: true},
}

// publishedOf returns the published values of an ordering, or NaNs if the paper does not have it.
func publishedOf(order string) publishedResult {
	for _, p := range publishedOrders {
		if p.order == order {
			return p
		}
	}
	nan := math.NaN()
	return publishedResult{order, nan, nan, nan, nan, nan, false}
}

// around99 returns the mean of a curve from 98 to 100 s, where the paper's staleness was read.
func around99(c curve) float64 { return report.Mean(c.between(98, 100)) }

// peakUnderBudget returns the highest value of a curve from budgetStart on.
func peakUnderBudget(c curve) float64 { return slices.Max(c.between(budgetStart, reconcileEnd)) }

// meanStale returns the mean stale count from budgetStart to the end.
func (r *reconcileResult) meanStale() float64 {
	return report.Mean(r.stale.between(budgetStart, reconcileEnd))
}

// resultOf returns the result of the named ordering.
func resultOf(runs []reconcileResult, order string) *reconcileResult {
	return &runs[slices.IndexFunc(runs, func(r reconcileResult) bool { return r.stale.name == order })]
}

// addComparison adds a row with a published value, the measured one, and their deviation.
func addComparison(t *report.Table, order, label string, published, ours float64, decimals int, unit string) {
	t.Add(order, label, report.Quantity(published, decimals, unit), report.Quantity(ours, decimals, unit), report.Deviation(ours, published))
}

// printReconcile prints experiment 1 and returns its targets.
func (p *experiments) printReconcile(w io.Writer) []report.Target {
	t := report.Table{
		Title:  fmt.Sprintf("Experiment 1: reconciliation under a load peak (%d participants, %d updates per direction of an exchange)", p.reconcile.nodes, p.reconcile.budget),
		Header: []string{"order", "measurement", "paper", "ours", "ours vs. paper"}, TextColumns: 1,
	}
	for i := range p.even {
		r := &p.even[i]
		pub := publishedOf(r.stale.name)
		if p.quick {
			pub = publishedOf("")
		}
		peak, at := r.peak()
		addComparison(&t, r.stale.name, "stale keys, steady", pub.steady, r.steady(), 0, "")
		addComparison(&t, "", fmt.Sprintf("stale keys, peak (ours at %d s)", at), pub.peak, peak, 0, "")
		for _, kind := range readerKinds {
			staleness := kind.of(r.staleness)
			addComparison(&t, "", "staleness at 98–100 s, "+kind.name, pub.staleness, around99(staleness), 0, " s")
			addComparison(&t, "", "peak staleness, "+kind.name, pub.peakStaleness, peakUnderBudget(staleness), 0, " s")
		}
		if pub.late {
			t.Add("", "stale keys lose 95% of their rise at", "> "+report.Fixed(pub.recovered, 0)+" s", report.Fixed(r.recoveryTime(), 0)+" s", "–")
		} else {
			addComparison(&t, "", "stale keys lose 95% of their rise at", pub.recovered, r.recoveryTime(), 0, " s")
		}
		addComparison(&t, "", "stale keys within 10% of steady at", math.NaN(), r.strictRecoveryTime(), 0, " s")
	}
	t.Print(w)
	return p.reconcileTargets()
}

func (p *experiments) reconcileTargets() []report.Target {
	var all []report.Target
	var peaks []float64
	for _, pub := range publishedOrders {
		r := resultOf(p.even, pub.order)
		peak, _ := r.peak()
		peaks = append(peaks, peak)
		earliest := pub.recovered - 6
		if pub.late {
			earliest = pub.recovered
		}
		all = append(all,
			report.Near(pub.order+": steady # stale", r.steady(), pub.steady, 0.10, 0, ""),
			report.Near(pub.order+": peak of # stale", peak, pub.peak, 0.15, 0, ""),
			report.Between(pub.order+": back to steady", r.recoveryTime(), earliest, pub.recovered+6, 0, " s"))
	}
	rank := report.Target{Name: "peaks rank", Got: fmt.Sprintf("%.0f", peaks), Want: "newest < depth < breadth < oldest", Met: slices.IsSorted(peaks)}
	if p.quick {
		return []report.Target{rank}
	}
	depth, hybrid := resultOf(p.even, "depth"), resultOf(p.even, "hybrid")
	return append(all, rank,
		report.AtMost("depth: max staleness at 100 s", depth.staleness.worst.values[100], 30, 0, " s"),
		report.AtMost("hybrid: mean # stale", hybrid.meanStale(), 1.03*depth.meanStale(), 0, ""))
}

// printSkewed prints experiment 1 under a skewed load and returns its targets.
func (p *experiments) printSkewed(w io.Writer) []report.Target {
	t := report.Table{
		Title:  fmt.Sprintf("Experiment 1 with a skewed load, from %d to %d s (Zipf, exponent 1; light writers are the half that write least)", budgetStart, reconcileEnd),
		Header: []string{"measurement"},
	}
	for _, r := range p.skewed {
		t.Header = append(t.Header, r.stale.name)
	}
	row := func(label string, decimals int, unit string, value func(*reconcileResult) float64) {
		cells := []string{label}
		for i := range p.skewed {
			cells = append(cells, report.Quantity(value(&p.skewed[i]), decimals, unit))
		}
		t.Add(cells...)
	}
	row("stale keys, mean", 0, "", (*reconcileResult).meanStale)
	row("stale keys, peak", 0, "", func(r *reconcileResult) float64 { return peakUnderBudget(r.stale) })
	for _, kind := range readerKinds {
		row("peak staleness of light writers' keys, "+kind.name, 1, " s", func(r *reconcileResult) float64 {
			return peakUnderBudget(kind.of(r.lightStaleness))
		})
		row("peak staleness of all keys, "+kind.name, 1, " s", func(r *reconcileResult) float64 {
			return peakUnderBudget(kind.of(r.staleness))
		})
	}
	t.Print(w)
	depth, hybrid := resultOf(p.skewed, "depth"), resultOf(p.skewed, "hybrid")
	light := func(fraction float64) report.Target {
		return report.AtMost("hybrid, skewed: light writers' worst staleness", hybrid.maxLightStaleness(), fraction*depth.maxLightStaleness(), 1, " s")
	}
	if p.quick {
		return []report.Target{light(0.5)}
	}
	return []report.Target{light(0.25), report.AtMost("hybrid, skewed: mean # stale", hybrid.meanStale(), 0.75*depth.meanStale(), 0, "")}
}

// maxLightStaleness returns the highest staleness of the light writers from budgetStart on.
func (r *reconcileResult) maxLightStaleness() float64 {
	return peakUnderBudget(r.lightStaleness.worst)
}

// marksLegend is appended to the title of a figure that has marks.
const marksLegend = " (rings: read from the paper's plots)"

// reconcileFigures returns the figures of experiment 1.
func (p *experiments) reconcileFigures() []figure {
	pick := func(runs []reconcileResult, c func(r *reconcileResult) curve) dataset {
		var curves []curve
		for i := range runs {
			curves = append(curves, c(&runs[i]))
		}
		return newTimeSeries(reconcileEnd, curves...)
	}
	stale := func(r *reconcileResult) curve { return r.stale }
	rings := ""
	var staleMarks, stalenessMarks []mark
	if !p.quick {
		rings = marksLegend
		for _, pub := range publishedOrders {
			staleMarks = append(staleMarks, mark{pub.order, 73, pub.peak})
			stalenessMarks = append(stalenessMarks, mark{pub.order, 99, pub.staleness})
		}
	}
	const seconds, keys = "t (s)", "stale keys per participant"
	all := []figure{
		{name: "reconcile-stale", title: "Experiment 1: stale keys" + rings, xLabel: seconds, yLabel: keys, data: pick(p.even, stale), marks: staleMarks},
		{name: "skewed-stale", title: "Skewed load: stale keys", xLabel: seconds, yLabel: keys, data: pick(p.skewed, stale)},
	}
	for _, kind := range readerKinds {
		staleness := func(r *reconcileResult) curve { return kind.of(r.staleness) }
		light := func(r *reconcileResult) curve { return kind.of(r.lightStaleness) }
		all = append(all, figure{
			name: "reconcile-staleness" + kind.fileSuffix, title: "Experiment 1: staleness at the " + kind.name + rings,
			xLabel: seconds, yLabel: kind.yLabel, data: pick(p.even, staleness), marks: stalenessMarks, legend: corner{left: true},
		}, figure{
			name: "skewed-staleness" + kind.fileSuffix, title: "Skewed load: staleness of light writers' keys at the " + kind.name,
			xLabel: seconds, yLabel: kind.yLabel, data: pick(p.skewed, light), legend: corner{left: true},
		})
	}
	return all
}
