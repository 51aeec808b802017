package main

import (
	"math"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// The phases of experiment 1 (Paper §3), in seconds.
const (
	budgetStart  = 15  // no limit before
	peakStart    = 25  // the update rate is doubled …
	peakEnd      = 75  // … up to here
	writesEnd    = 120 // no updates from here on
	reconcileEnd = 150 // the end
)

// reconcileResult is what one run of experiment 1 showed, one value per second.
type reconcileResult struct {
	stale          curve // mappings older than the owner's, mean per participant
	staleness      curve // largest staleness, seconds
	lightStaleness curve // the same of what the half of participants wrote that writes least
}

// load makes participants write in the second that begins now, each so often on
// average.
type load func(w *simulation, writes int)

// evenLoad lets each participant write equally often (the paper's).
func evenLoad(w *simulation, writes int) {
	for range writes {
		for i := range w.nodes {
			w.scheduleWrite(i)
		}
	}
}

// zipfLoad makes as many writes as evenLoad, each by a participant drawn with
// weight 1/(i+1): the first ones write most.
func zipfLoad(w *simulation, writes int) {
	weight := sim.Zipf(1)
	sums := make([]float64, w.nodes)
	sum := 0.0
	for i := range sums {
		sum += weight(i)
		sums[i] = sum
	}
	for range writes * w.nodes {
		x := w.rng.Float64() * sum
		i := 0
		for i < w.nodes-1 && sums[i] <= x {
			i++
		}
		w.scheduleWrite(i)
	}
}

// writesIn is how often each participant writes in a second of experiment 1.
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

// newReconcileResult returns an empty result of an order.
func newReconcileResult(name string) reconcileResult {
	return reconcileResult{stale: curve{name: name}, staleness: curve{name: name}, lightStaleness: curve{name: name}}
}

func (r *reconcileResult) record(l lag) {
	r.stale.values = append(r.stale.values, l.stale)
	r.staleness.values = append(r.staleness.values, l.max())
	light := 0.0
	for _, age := range l.staleness[len(l.staleness)/2:] {
		light = math.Max(light, age)
	}
	r.lightStaleness.values = append(r.lightStaleness.values, light)
}

// steady is # stale under the normal load, with the limit.
func (r *reconcileResult) steady() float64 { return mean(r.stale.between(budgetStart+3, peakStart)) }

// peak returns the largest # stale of the load peak, and when that was.
func (r *reconcileResult) peak() (value float64, at int) {
	for t, v := range r.stale.values[:writesEnd] {
		if v > value {
			value, at = v, t
		}
	}
	return value, at
}

// recoveryTime is the first second after the load peak in which # stale has lost all
// but a twentieth of its rise above the steady state; NaN if there is none.
func (r *reconcileResult) recoveryTime() float64 {
	steady := r.steady()
	peak, _ := r.peak()
	return r.fallsTo(steady + 0.05*(peak-steady))
}

// strictRecoveryTime is the same by a stricter rule: within a tenth of the steady state.
func (r *reconcileResult) strictRecoveryTime() float64 { return r.fallsTo(1.1 * r.steady()) }

// fallsTo is the first second after the load peak in which # stale is not above a
// limit; NaN if there is none.
func (r *reconcileResult) fallsTo(limit float64) float64 {
	for t := peakEnd; t < len(r.stale.values); t++ {
		if r.stale.values[t] <= limit {
			return float64(t)
		}
	}
	return math.NaN()
}
