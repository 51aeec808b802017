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
	staleness      curve // maximum staleness in seconds
	lightStaleness curve // the same for writes by the half of the participants that write least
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
	return reconcileResult{stale: curve{name: name}, staleness: curve{name: name}, lightStaleness: curve{name: name}}
}

func (r *reconcileResult) record(l lag) {
	r.stale.values = append(r.stale.values, l.stale)
	r.staleness.values = append(r.staleness.values, l.max())
	r.lightStaleness.values = append(r.lightStaleness.values, slices.Max(l.staleness[len(l.staleness)/2:]))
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
			l := lag{staleness: make([]float64, size.nodes)} // by reader here, not by writer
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
	late                               bool // recovered is only a lower bound
}

// publishedOrders is sorted by peak.
var publishedOrders = []publishedResult{
	{order: "precise-newest", steady: 400, peak: 2050, staleness: 73, recovered: 100},
	{order: "depth", steady: 400, peak: 2200, staleness: 9, recovered: 100},
	{order: "breadth", steady: 400, peak: 3000, staleness: 60, recovered: 120, late: true},
	{order: "precise-oldest", steady: 400, peak: 3200, staleness: 43, recovered: 120, late: true},
}

// publishedOf returns the published values of an ordering, or NaNs if the paper does not have it.
func publishedOf(order string) publishedResult {
	for _, p := range publishedOrders {
		if p.order == order {
			return p
		}
	}
	nan := math.NaN()
	return publishedResult{order, nan, nan, nan, nan, false}
}

// stalenessAt99 returns the mean of the maximum staleness from 98 to 100 s, for comparison with the
// published value.
func (r *reconcileResult) stalenessAt99() float64 { return report.Mean(r.staleness.between(98, 100)) }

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
		Title:  fmt.Sprintf("Experiment 1: reconciliation under a load peak (%d participants, %d updates per direction)", p.reconcile.nodes, p.reconcile.budget),
		Header: []string{"order", "", "published", "ours", "deviation"}, TextColumns: 1,
	}
	for i := range p.even {
		r := &p.even[i]
		pub := publishedOf(r.stale.name)
		if p.quick {
			pub = publishedOf("")
		}
		peak, at := r.peak()
		addComparison(&t, r.stale.name, "# stale, steady", pub.steady, r.steady(), 0, "")
		addComparison(&t, "", fmt.Sprintf("# stale, peak (ours at %d s)", at), pub.peak, peak, 0, "")
		addComparison(&t, "", "max staleness at 98–100 s", pub.staleness, r.stalenessAt99(), 0, " s")
		addComparison(&t, "", "max staleness, largest", math.NaN(), slices.Max(r.staleness.values[budgetStart:]), 0, " s")
		if pub.late {
			t.Add("", "back to steady # stale at", "> "+report.Fixed(pub.recovered, 0)+" s", report.Fixed(r.recoveryTime(), 0)+" s", "–")
		} else {
			addComparison(&t, "", "back to steady # stale at", pub.recovered, r.recoveryTime(), 0, " s")
		}
		addComparison(&t, "", "within a tenth of steady at", math.NaN(), r.strictRecoveryTime(), 0, " s")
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
		report.AtMost("depth: max staleness at 100 s", depth.staleness.values[100], 30, 0, " s"),
		report.AtMost("hybrid: mean # stale", hybrid.meanStale(), 1.03*depth.meanStale(), 0, ""))
}

// printSkewed prints experiment 1 under a skewed load and returns its targets.
func (p *experiments) printSkewed(w io.Writer) []report.Target {
	t := report.Table{
		Title:  fmt.Sprintf("Experiment 1 with a skewed load (Zipf, exponent 1): from %d to %d s", budgetStart, reconcileEnd),
		Header: []string{"order", "# stale, mean", "# stale, peak", "light writers' worst staleness"},
	}
	for i := range p.skewed {
		r := &p.skewed[i]
		peak, _ := r.peak()
		t.Add(r.stale.name, report.Fixed(r.meanStale(), 0), report.Fixed(peak, 0), report.Fixed(r.maxLightStaleness(), 1)+" s")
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
	return slices.Max(r.lightStaleness.values[budgetStart:])
}

// marksLegend is appended to the title of a figure that has marks.
const marksLegend = " (rings: published)"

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
	staleness := func(r *reconcileResult) curve { return r.staleness }
	light := func(r *reconcileResult) curve { return r.lightStaleness }
	rings := ""
	if !p.quick {
		rings = marksLegend
	}
	const seconds, mappings, oldest = "t (s)", "stale mappings per participant", "max staleness (s)"
	all := []figure{
		{name: "reconcile-stale", title: "Experiment 1: # stale over time" + rings, xLabel: seconds, yLabel: mappings, data: pick(p.even, stale)},
		{name: "reconcile-staleness", title: "Experiment 1: max staleness over time" + rings, xLabel: seconds, yLabel: oldest, data: pick(p.even, staleness), legend: corner{left: true}},
		{name: "skewed-stale", title: "Skewed load: # stale over time", xLabel: seconds, yLabel: mappings, data: pick(p.skewed, stale)},
		{name: "skewed-staleness", title: "Skewed load: max staleness of light writers over time", xLabel: seconds, yLabel: oldest, data: pick(p.skewed, light), legend: corner{left: true}},
	}
	if !p.quick {
		for _, pub := range publishedOrders {
			all[0].marks = append(all[0].marks, mark{pub.order, 73, pub.peak})
			all[1].marks = append(all[1].marks, mark{pub.order, 99, pub.staleness})
		}
	}
	return all
}
