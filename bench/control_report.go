package main

import (
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
)

// controllers are those of experiment 2, and with whom their participants exchange; the
// indices below are theirs.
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

// publishedRates is the mean τ that the paper shows for AIMD; the fields are
// seconds, last the mean of 150 to 180 s.
var publishedRates = map[int]struct{ t30, t60, t90, dip, last float64 }{
	128: {0.6, 1.0, 1.0, 0.30, 0.5},
	64:  {0.6, 1.95, 1.95, 0.65, 1.0},
}

// At second 90 the budget is halved: what is said of that moment is the mean of
// the seconds before it.
const (
	beforeHalving = 85
	finalStart    = 150
	spikeEnd      = 130 // so long after the halving staleness is bounded again
)

func (c *controlResult) rateAt90() float64   { return mean(c.rate.between(beforeHalving, halveAt)) }
func (c *controlResult) finalRate() float64  { return mean(c.rate.between(finalStart, controlEnd)) }
func (c *controlResult) lowestRate() float64 { return slices.Min(c.rate.between(halveAt, finalStart)) }

// fairness is the smallest of Jain's indices over the participants' τ in the
// seconds in which rates should be settled.
func (c *controlResult) fairness() float64 {
	lowest := 1.0
	for t, rates := range c.rates {
		if t >= beforeHalving && t <= halveAt || t >= finalStart {
			lowest = min(lowest, jain(rates))
		}
	}
	return lowest
}

// maxStaleness is the largest staleness of all seconds but those around the halving.
func (c *controlResult) maxStaleness() float64 {
	return max(slices.Max(c.staleness.between(0, halveAt)), slices.Max(c.staleness.between(spikeEnd, controlEnd)))
}

// printControl prints experiment 2 and returns its targets.
func (p *experiments) printControl(w io.Writer) []target {
	var targets []target
	for i, sc := range p.control {
		t := text{
			title: fmt.Sprintf("Experiment 2: flow control, mean τ (N=%d, %d updates per direction, half from %d s)", sc.nodes, sc.budget, halveAt),
			head:  []string{"", "published", "AIMD", "deviation", "quota, random partners", "of capacity", "quota", "of capacity"},
		}
		aimd, randomQuota, quota := &p.controls[i][aimdIndex], &p.controls[i][randomQuotaIndex], &p.controls[i][quotaIndex]
		pub, ok := publishedRates[sc.nodes]
		if !ok || p.quick {
			pub.t30, pub.t60, pub.t90, pub.dip, pub.last = math.NaN(), math.NaN(), math.NaN(), math.NaN(), math.NaN()
		}
		row := func(what string, published float64, capacity float64, figure func(*controlResult) float64) {
			a, r, q := figure(aimd), figure(randomQuota), figure(quota)
			deviation := "–"
			if !math.IsNaN(published) {
				deviation = percent(a, published)
			}
			part := func(rate float64) string { return fixed(100*rate/capacity, 0) + " %" }
			t.add(what, fixed(published, 2), fixed(a, 2), deviation, fixed(r, 2), part(r), fixed(q, 2), part(q))
		}
		rateAt := func(t int) func(*controlResult) float64 {
			return func(c *controlResult) float64 { return c.rate.values[t] }
		}
		row("t = 30 s", pub.t30, sc.capacity(30), rateAt(30))
		row("t = 60 s", pub.t60, sc.capacity(60), rateAt(60))
		row("t = 90 s", pub.t90, sc.capacity(60), (*controlResult).rateAt90)
		row("lowest after the halving", pub.dip, sc.capacity(halveAt), (*controlResult).lowestRate)
		row("t = 150–180 s", pub.last, sc.capacity(finalStart), (*controlResult).finalRate)
		plain := func(what, published string, decimals int, unit string, figure func(*controlResult) float64) {
			show := func(c *controlResult) string { return fixed(figure(c), decimals) + unit }
			t.add(what, published, show(aimd), "–", show(randomQuota), "–", show(quota), "–")
		}
		plain("Jain's index, smallest", "–", 3, "", (*controlResult).fairness)
		plain("max staleness, typical", "–", 1, " s", (*controlResult).medianStaleness)
		plain("max staleness, largest", "–", 1, " s", (*controlResult).maxStaleness)
		plain("the same after the halving", "13–22 s", 1, " s", (*controlResult).spikeStaleness)
		t.write(w)
		targets = append(targets, p.controlTargets(sc, aimd, quota)...)
	}
	return targets
}

// medianStaleness is the median, over seconds, of the largest staleness.
func (c *controlResult) medianStaleness() float64 {
	return quantile(slices.Concat(c.staleness.between(controlStart+10, halveAt), c.staleness.between(spikeEnd, controlEnd)), 0.5)
}

// spikeStaleness is the largest staleness after the halving.
func (c *controlResult) spikeStaleness() float64 {
	return slices.Max(c.staleness.between(halveAt, spikeEnd))
}

func (p *experiments) controlTargets(sc clusterSize, aimd, quota *controlResult) []target {
	n := func(what string) string { return fmt.Sprintf("N=%d, %s", sc.nodes, what) }
	all := []target{atLeast(n("quota: Jain's index"), quota.fairness(), 0.98, 3, "")}
	if p.quick {
		return all
	}
	pub := publishedRates[sc.nodes]
	return append(all,
		near(n("AIMD: rate at 90 s"), aimd.rateAt90(), pub.t90, 0.15, 2, ""),
		near(n("AIMD: rate from 150 s on"), aimd.finalRate(), pub.last, 0.15, 2, ""),
		atLeast(n("quota: rate at 90 s"), quota.rateAt90(), 0.75*sc.capacity(60), 2, ""),
		atLeast(n("quota: rate from 150 s on"), quota.finalRate(), 0.75*sc.capacity(finalStart), 2, ""),
		atMost(n("quota: max staleness"), quota.maxStaleness(), math.Log(float64(sc.nodes))+4, 1, " s"))
}

// modestFraction is what every other participant wants in the run with modest writers,
// as a part of what all could have: less than the rest even with half the budget.
const modestFraction = 0.2

// isModest reports whether a participant wants little.
func isModest(i int) bool { return i%2 == 0 }

// desiredRate is the desired rate of a participant in the run with modest writers.
func desiredRate(sc clusterSize, i int) float64 {
	if isModest(i) {
		return modestFraction * sc.capacity(0)
	}
	return greedyRate
}

// printModest prints the run in which half of the participants want little, and
// returns its targets.
func (p *experiments) printModest(w io.Writer) []target {
	sc := p.control[len(p.control)-1]
	t := text{
		title: fmt.Sprintf("Half of the participants want %.2f updates per second, the others more than they get (N=%d, quota)", desiredRate(sc, 0), sc.nodes),
		head:  []string{"seconds", "modest: mean", "lowest", "greedy: mean", "lowest", "highest", "Jain's index", "of capacity"},
	}
	var targets []target
	for _, at := range [][2]int{{60, halveAt - 1}, {finalStart, controlEnd}} {
		modest, greedy := p.allowedRates(at[0], at[1])
		used := (mean(modest) + mean(greedy)) / 2 / sc.capacity(at[0])
		when := fmt.Sprintf("%d–%d s", at[0], at[1])
		t.add(when, fixed(mean(modest), 2), fixed(slices.Min(modest), 2), fixed(mean(greedy), 2), fixed(slices.Min(greedy), 2),
			fixed(slices.Max(greedy), 2), fixed(jain(greedy), 3), fixed(100*used, 0)+" %")
		targets = append(targets,
			atLeast("modest writers, "+when+": lowest rate", slices.Min(modest), 0.98*desiredRate(sc, 0), 3, ""),
			atLeast("greedy writers, "+when+": Jain's index", jain(greedy), 0.98, 3, ""))
	}
	t.write(w)
	return targets
}

// allowedRates returns for modest and for greedy participants what each could write,
// the lower one of what it wanted and τ, on average over some seconds.
func (p *experiments) allowedRates(first, last int) (modest, greedy []float64) {
	sc := p.control[len(p.control)-1]
	for i := range sc.nodes {
		var rates []float64
		for t := first; t <= last; t++ {
			rates = append(rates, min(p.modest.rates[t][i], desiredRate(sc, i)))
		}
		if isModest(i) {
			modest = append(modest, mean(rates))
		} else {
			greedy = append(greedy, mean(rates))
		}
	}
	return modest, greedy
}
