package paper

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/slots"
	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The phases of experiment 2 (section 4 of the paper), in seconds. τ is the paper's name for the
// maximum rate that flow control allows a participant.
const (
	controlStart = 15 // writes start; τ is 0 until then
	halveAt      = 90 // the budget is halved
	controlEnd   = 180
)

// greedyRate is a desired rate, in updates per second, that is higher than any participant gets.
const greedyRate = 20

// A controlResult holds one run of experiment 2, with one value per second.
type controlResult struct {
	rate      curve // mean τ of all participants
	staleness stalenessCurves
	rates     [][]float64 // τ by second and participant
}

// runControl runs experiment 2 on real engines. Participant i wants to write at the rate
// desired(i). The simulation covers only the time from controlStart on.
func runControl(ctx context.Context, name string, size clusterSize, seed int64, partners partnerPolicy, newController func() flowcontrol.Controller, desired func(i int) float64) (controlResult, error) {
	s, err := newSimulation(size, engine.Depth, seed, partners, func(string) flowcontrol.Controller { return newController() })
	if err != nil {
		return controlResult{}, err
	}
	s.startThrottledLoad(desired)
	out := controlResult{rate: curve{name: name}, staleness: newStalenessCurves(name)}
	for range controlStart {
		out.record(make([]float64, size.nodes), make([]float64, size.nodes))
	}
	err = s.run(ctx, controlEnd-controlStart, func(t int) {
		if t == halveAt-controlStart {
			s.codec.SetCost(2)
		}
		rates := make([]float64, size.nodes)
		for i, n := range s.sim.Nodes() {
			_, rates[i] = n.Rates()
		}
		out.record(rates, s.lag().staleness)
	})
	return out, err
}

// startThrottledLoad makes participant i write at the rate desired(i), as far as flow control allows.
func (s *simulation) startThrottledLoad(desired func(i int) float64) {
	index := make(map[string]int, s.nodes)
	for i, n := range s.sim.Nodes() {
		index[n.Name()] = i
		n.SetDesired(desired(i))
	}
	s.sim.Load(sim.Load{Throttled: true, Draft: func(_ *rand.Rand, n *sim.Node, _ int) (string, model.Draft) {
		return slots.Space, s.draft(index[n.Name()])
	}})
}

// record adds one second's τ and staleness of each participant.
func (c *controlResult) record(rates, staleness []float64) {
	c.rate.values = append(c.rate.values, report.Mean(rates))
	c.staleness.record(staleness)
	c.rates = append(c.rates, rates)
}

// capacity returns the highest rate per participant that exchanges can carry at second t: 2·budget
// / ((N−1)·T), where T is the gossip interval. See package flowcontrol.
func (size clusterSize) capacity(t int) float64 {
	budget := float64(size.budget)
	if t >= halveAt {
		budget /= 2
	}
	return 2 * budget / float64(size.nodes-1)
}

// controllers lists the configurations of experiment 2.
var controllers = []struct {
	name     string
	make     func() flowcontrol.Controller
	partners partnerPolicy
}{
	aimdIndex:        {"AIMD", func() flowcontrol.Controller { return new(flowcontrol.AIMD) }, randomPartners},
	randomQuotaIndex: {"quota, random partners", func() flowcontrol.Controller { return new(flowcontrol.Quota) }, randomPartners},
	quotaIndex:       {"quota", func() flowcontrol.Controller { return new(flowcontrol.Quota) }, scheduledPartners},
}

const (
	aimdIndex = iota
	randomQuotaIndex
	quotaIndex
)

// publishedRates holds the paper's mean τ for AIMD by cluster size: at 30, 60, and 90 s, at its
// lowest after the halving, and on average from 150 to 180 s.
var publishedRates = map[int]struct{ t30, t60, t90, dip, last float64 }{
	128: {0.6, 1.0, 1.0, 0.30, 0.5},
	64:  {0.6, 1.95, 1.95, 0.65, 1.0},
}

// The starts and ends of the periods that are summarized, in seconds.
const (
	beforeHalving = 85 // the rate "at 90 s" is the mean from here to the halving
	finalStart    = 150
	spikeEnd      = 130 // staleness must be bounded again from here on
)

func (c *controlResult) rateAt90() float64 {
	return report.Mean(c.rate.between(beforeHalving, halveAt))
}
func (c *controlResult) finalRate() float64 {
	return report.Mean(c.rate.between(finalStart, controlEnd))
}
func (c *controlResult) lowestRate() float64 { return slices.Min(c.rate.between(halveAt, finalStart)) }

// fairness returns the lowest Jain's index of τ in the periods in which rates should be stable.
func (c *controlResult) fairness() float64 {
	lowest := 1.0
	for t, rates := range c.rates {
		justBeforeHalving := t >= beforeHalving && t <= halveAt
		if justBeforeHalving || t >= finalStart {
			lowest = min(lowest, report.Jain(rates))
		}
	}
	return lowest
}

// maxStaleness returns the highest staleness outside the spike after the halving.
func maxStaleness(c curve) float64 {
	return max(slices.Max(c.between(0, halveAt)), slices.Max(c.between(spikeEnd, controlEnd)))
}

// printControl prints experiment 2 and returns its targets.
func (p *experiments) printControl(w io.Writer) []report.Target {
	var targets []report.Target
	for i, size := range p.control {
		t := report.Table{
			Title: fmt.Sprintf("Experiment 2: flow control (%d participants, depth order, %d updates per direction of an exchange, halved at %d s)\n"+
				"A rate is the mean of the writes/s allowed per participant. AIMD has random partners, and plain quota has the engine's schedule.", size.nodes, size.budget, halveAt),
			Header: []string{"measurement", "paper", "AIMD", "vs. paper", "quota, random partners", "of capacity", "quota", "of capacity"},
		}
		aimd := &p.controls[i][aimdIndex]
		randomQuota := &p.controls[i][randomQuotaIndex]
		quota := &p.controls[i][quotaIndex]
		pub, ok := publishedRates[size.nodes]
		pubSteady, pubSpike := "5 s", "13–22 s"
		if !ok || p.quick {
			pubSteady, pubSpike = "–", "–"
			pub.t30, pub.t60, pub.t90, pub.dip, pub.last = math.NaN(), math.NaN(), math.NaN(), math.NaN(), math.NaN()
		}
		rateRow := func(label string, published float64, capacity float64, value func(*controlResult) float64) {
			a := value(aimd)
			r := value(randomQuota)
			q := value(quota)
			ofCapacity := func(rate float64) string { return report.Fixed(100*rate/capacity, 0) + " %" }
			t.Add(label, report.Fixed(published, 2), report.Fixed(a, 2), report.Deviation(a, published), report.Fixed(r, 2), ofCapacity(r), report.Fixed(q, 2), ofCapacity(q))
		}
		rateAt := func(t int) func(*controlResult) float64 {
			return func(c *controlResult) float64 { return c.rate.values[t] }
		}
		rateRow("rate at 30 s", pub.t30, size.capacity(30), rateAt(30))
		rateRow("rate at 60 s", pub.t60, size.capacity(60), rateAt(60))
		rateRow("rate at 90 s", pub.t90, size.capacity(60), (*controlResult).rateAt90)
		rateRow("lowest rate after the halving", pub.dip, size.capacity(halveAt), (*controlResult).lowestRate)
		rateRow("rate at 150–180 s", pub.last, size.capacity(finalStart), (*controlResult).finalRate)
		statRow := func(label, published string, decimals int, unit string, value func(*controlResult) float64) {
			format := func(c *controlResult) string { return report.Fixed(value(c), decimals) + unit }
			t.Add(label, published, format(aimd), "–", format(randomQuota), "–", format(quota), "–")
		}
		statRow("Jain's index, smallest", "–", 3, "", (*controlResult).fairness)
		spike := fmt.Sprintf("%d–%d s", halveAt, spikeEnd)
		for _, kind := range readerKinds {
			stalenessRow := func(label, published string, summarize func(curve) float64) {
				statRow(kind.name+": "+label, published, 1, " s", func(c *controlResult) float64 { return summarize(kind.of(c.staleness)) })
			}
			stalenessRow("median staleness outside "+spike, pubSteady, medianStaleness)
			stalenessRow("peak staleness outside "+spike, "–", maxStaleness)
			stalenessRow("peak staleness in "+spike, pubSpike, spikeStaleness)
		}
		t.Print(w)
		targets = append(targets, p.controlTargets(size, aimd, quota)...)
	}
	return targets
}

// medianStaleness returns the median of the staleness over time, excluding the first 10
// seconds of writes and the spike after the halving.
func medianStaleness(c curve) float64 {
	return report.Quantile(slices.Concat(c.between(controlStart+10, halveAt), c.between(spikeEnd, controlEnd)), 0.5)
}

// spikeStaleness returns the highest staleness during the spike after the halving.
func spikeStaleness(c curve) float64 {
	return slices.Max(c.between(halveAt, spikeEnd))
}

func (p *experiments) controlTargets(size clusterSize, aimd, quota *controlResult) []report.Target {
	n := func(label string) string { return fmt.Sprintf("N=%d, %s", size.nodes, label) }
	all := []report.Target{report.AtLeast(n("quota: Jain's index"), quota.fairness(), 0.98, 3, "")}
	if p.quick {
		return all
	}
	pub := publishedRates[size.nodes]
	return append(all,
		report.Near(n("AIMD: rate at 90 s"), aimd.rateAt90(), pub.t90, 0.15, 2, ""),
		report.Near(n("AIMD: rate from 150 s on"), aimd.finalRate(), pub.last, 0.15, 2, ""),
		report.AtLeast(n("quota: rate at 90 s"), quota.rateAt90(), 0.75*size.capacity(60), 2, ""),
		report.AtLeast(n("quota: rate from 150 s on"), quota.finalRate(), 0.75*size.capacity(finalStart), 2, ""),
		report.AtMost(n("quota: max staleness"), maxStaleness(quota.staleness.worst), math.Log(float64(size.nodes))+4, 1, " s"))
}

// modestFraction is the desired rate of a modest writer, as a fraction of the capacity. It stays
// below a fair share even after the budget is halved.
const modestFraction = 0.2

// isModest reports whether participant i is a modest writer.
func isModest(i int) bool { return i%2 == 0 }

// desiredRate returns the desired rate of participant i in the run with modest writers.
func desiredRate(size clusterSize, i int) float64 {
	if isModest(i) {
		return modestFraction * size.capacity(0)
	}
	return greedyRate
}

// printModest prints the run with modest writers and returns its targets.
func (p *experiments) printModest(w io.Writer) []report.Target {
	size := p.control[len(p.control)-1]
	t := report.Table{
		Title: fmt.Sprintf("Half of the participants want %.2f writes/s (modest), and the others more than they get (greedy).\n"+
			"Writes/s allowed per participant (%d participants, quota)", desiredRate(size, 0), size.nodes),
		Header: []string{"period", "modest: mean", "lowest", "greedy: mean", "lowest", "highest", "Jain's index", "capacity used by all"},
	}
	var targets []report.Target
	for _, at := range [][2]int{{60, halveAt - 1}, {finalStart, controlEnd}} {
		modest, greedy := p.allowedRates(at[0], at[1])
		used := (report.Mean(modest) + report.Mean(greedy)) / 2 / size.capacity(at[0])
		when := fmt.Sprintf("%d–%d s", at[0], at[1])
		t.Add(when, report.Fixed(report.Mean(modest), 2), report.Fixed(slices.Min(modest), 2), report.Fixed(report.Mean(greedy), 2), report.Fixed(slices.Min(greedy), 2),
			report.Fixed(slices.Max(greedy), 2), report.Fixed(report.Jain(greedy), 3), report.Fixed(100*used, 0)+" %")
		targets = append(targets,
			report.AtLeast("modest writers, "+when+": lowest rate", slices.Min(modest), 0.98*desiredRate(size, 0), 3, ""),
			report.AtLeast("greedy writers, "+when+": Jain's index", report.Jain(greedy), 0.98, 3, ""))
	}
	t.Print(w)
	return targets
}

// allowedRates returns the mean rate that each modest and each greedy participant could write from
// second first to last: the lower of τ and its desired rate.
func (p *experiments) allowedRates(first, last int) (modest, greedy []float64) {
	size := p.control[len(p.control)-1]
	for i := range size.nodes {
		var rates []float64
		for t := first; t <= last; t++ {
			rates = append(rates, min(p.modest.rates[t][i], desiredRate(size, i)))
		}
		if isModest(i) {
			modest = append(modest, report.Mean(rates))
		} else {
			greedy = append(greedy, report.Mean(rates))
		}
	}
	return modest, greedy
}

// controlFigures returns the figures of experiment 2.
func (p *experiments) controlFigures() []figure {
	var all []figure
	for i, size := range p.control {
		rates := newTimeSeries(controlEnd)
		for j := range controllers {
			rates.curves = append(rates.curves, p.controls[i][j].rate)
		}
		limit := curve{name: "capacity"}
		for t := range controlEnd + 1 {
			limit.values = append(limit.values, size.capacity(t))
		}
		rates.curves = append(rates.curves, limit)
		rate := figure{
			name: fmt.Sprintf("control-rate-%d", size.nodes), title: fmt.Sprintf("Experiment 2: allowed write rate, N=%d", size.nodes),
			xLabel: "t (s)", yLabel: "mean per participant (updates/s)", data: rates, yMax: 1.15 * size.capacity(0),
		}
		if pub, ok := publishedRates[size.nodes]; ok && !p.quick {
			rate.title += marksLegend
			rate.marks = []mark{{"AIMD", 30, pub.t30}, {"AIMD", 60, pub.t60}, {"AIMD", 90, pub.t90}, {"AIMD", 113, pub.dip}, {"AIMD", 165, pub.last}}
		}
		all = append(all, rate)
		for _, kind := range readerKinds {
			staleness := newTimeSeries(controlEnd)
			for _, c := range p.controls[i] {
				staleness.curves = append(staleness.curves, kind.of(c.staleness))
			}
			all = append(all, figure{
				name:   fmt.Sprintf("control-staleness-%d%s", size.nodes, kind.fileSuffix),
				title:  fmt.Sprintf("Experiment 2: staleness at the %s, N=%d", kind.name, size.nodes),
				xLabel: "t (s)", yLabel: kind.yLabel, data: staleness, legend: corner{left: true},
			})
		}
	}
	return append(all, p.modestFigure())
}

// modestFigure returns the figure of the run with modest writers.
func (p *experiments) modestFigure() figure {
	size := p.control[len(p.control)-1]
	curves := []curve{{name: "greedy, mean"}, {name: "greedy, lowest"}, {name: "greedy, highest"}, {name: "modest, mean"}, {name: "modest, lowest"}}
	for t := range controlEnd + 1 {
		modest, greedy := p.allowedRates(t, t)
		for i, v := range []float64{report.Mean(greedy), slices.Min(greedy), slices.Max(greedy), report.Mean(modest), slices.Min(modest)} {
			curves[i].values = append(curves[i].values, v)
		}
	}
	return figure{
		name: "control-modest", title: fmt.Sprintf("Half of the writers want little, N=%d, quota", size.nodes),
		xLabel: "t (s)", yLabel: "allowed rate (updates/s)", data: newTimeSeries(controlEnd, curves...), yMax: 2 * size.capacity(0),
	}
}
