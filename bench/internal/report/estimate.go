package report

import (
	"math"
	"slices"
	"time"
)

// An Estimate is the median of a sample, and a 95% confidence interval for the true median.
type Estimate struct {
	N         int     // size of the sample
	Median    float64 // NaN if the sample is empty
	Low, High float64 // NaN if the sample has fewer than six values
}

// EstimateMedian estimates the median of the distribution that values come from. The bounds of the
// interval are two of the values, so it assumes only that they are independent.
func EstimateMedian(values []float64) Estimate {
	n, sorted := len(values), slices.Sorted(slices.Values(values))
	e := Estimate{N: n, Median: Quantile(values, 0.5), Low: math.NaN(), High: math.NaN()}
	// The number of values below the true median is binomial. logP is the logarithm of the
	// probability that there are k, and tail is the probability that there are at most k.
	logP, tail := -float64(n)*math.Ln2, 0.0
	for k := range n {
		tail += math.Exp(logP)
		if tail > 0.025 {
			break
		}
		e.Low, e.High = sorted[k], sorted[n-1-k]
		logP += math.Log(float64(n-k) / float64(k+1))
	}
	return e
}

// Interval formats the confidence interval. It returns "–" if there is none.
func (e Estimate) Interval(decimals int) string {
	if math.IsNaN(e.Low) {
		return "–"
	}
	return Fixed(e.Low, decimals) + " to " + Fixed(e.High, decimals)
}

const (
	minRuns       = 10
	maxWidth      = 0.1 // of an interval, relative to its median
	timePerSystem = time.Minute
)

// EnoughHelp describes [Enough] in the help of a flag.
const EnoughHelp = "at least 10, and then until the ratios are known to ±5% or a minute per system has passed"

// Enough reports whether a comparison of some systems needs no further run, because its ratios are
// precise or it has used up its time. It ignores ratios that no run has measured.
func Enough(runs, systems int, elapsed time.Duration, ratios []Estimate) bool {
	imprecise := func(e Estimate) bool { return e.N > 0 && (math.IsNaN(e.Low) || e.High-e.Low > maxWidth*e.Median) }
	return runs >= minRuns && (elapsed >= time.Duration(systems)*timePerSystem || !slices.ContainsFunc(ratios, imprecise))
}
