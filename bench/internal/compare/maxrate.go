package compare

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const maxrateHelp = `maxrate searches for a cluster's highest write throughput.

usage: bench maxrate [flags]

  bench maxrate -quick             the saturation rate, however long writes have to wait
  bench maxrate -quick -p99 50ms   the highest rate at which 99% of writes are visible on
                                   all nodes within 50 ms of when they were due

Each takes about a minute or less. Without -quick, there are six longer searches.

A rate counts only if all nodes have all data 2 s after the last write. It is tested up to
three times, on new clusters, and the median attempt counts.

`

// MaxRate is the maxrate subcommand.
var MaxRate = Command{
	name: "maxrate", help: maxrateHelp, ownLoad: true,
	defaults: options{nodes: 8, rate: 2000, duration: 5 * time.Second, runs: 1},
	tables:   maxrateTables,
	series:   []series{{measure: maxrateOnce, ratios: []column{columnRate}}},
}

// manyKeys is the larger of the two default numbers of keys per writer.
const manyKeys = 50_000

// applyQuick replaces the defaults with those of -quick.
func (o *options) applyQuick(fs *flag.FlagSet) {
	o.n = cmp.Or(o.n, manyKeys)
	if !cli.Given(fs, "rate") {
		o.rate = 10_000
	}
	if !cli.Given(fs, "duration") {
		o.duration = 1500 * time.Millisecond
	}
}

func maxrateOnce(ctx context.Context, o options, s cluster.System, emit func(result)) error {
	loads := []int{manyKeys, loadKeys}
	if o.n > 0 {
		loads = []int{o.n}
	}
	for _, keys := range loads {
		r, err := o.search(ctx, keys, s.Name, func(rate float64) (result, error) {
			return o.load(ctx, s, keys, rate)
		})
		if err != nil {
			return err
		}
		r.Case = "maxrate"
		emit(r)
	}
	return nil
}

const (
	rampFactor  = 4    // between the rates of the first, coarse attempts
	resolution  = 0.1  // the search ends when a rate fails that is at most this fraction above one that passes
	minAccepted = 0.95 // fraction of the requested rate that the system must accept
	minRate     = 10   // writes per second; the search gives up below this
)

// search returns the result with the highest rate that converged and met the -p99 limit. If there
// is none, the result's rate is 0.
func (o options) search(ctx context.Context, keys int, system string, try func(rate float64) (result, error)) (best result, err error) {
	passed, failed := 0.0, 0.0
	best = newResult("", system, o.nodes, keys)
	best.Rate = 0
	attempt := func(rate float64) (result, error) {
		r, err := try(rate)
		if err != nil || ctx.Err() != nil {
			return r, errors.Join(err, context.Cause(ctx))
		}
		o.printAttempt(r)
		return r, nil
	}
	rate, earlier, err := o.ramp(attempt)
	if err != nil {
		return best, err
	}
	for {
		r, err := o.medianAttempt(rate, earlier[rate], attempt)
		if err != nil {
			return best, err
		}
		if o.sustained(r) > float64(best.Rate) {
			best = r
		}
		if o.sustained(r) > 0 {
			passed = rate
		} else {
			failed = rate
		}
		switch {
		case o.saturated(r), passed == 0 && rate/2 < minRate, failed == 0 && 2*rate > maxRate:
			return best, nil
		case passed == 0:
			rate /= 2
		case failed == 0:
			rate *= 2
		case failed-passed <= resolution*passed:
			return best, nil
		default:
			rate = (passed + failed) / 2
		}
	}
}

// overloaded reports whether the writers could not keep to their schedule.
func (r result) overloaded() bool {
	return r.Unstarted > 0 || r.Rate < minAccepted*r.Requested
}

// sustained returns the rate of an attempt that converged and met the -p99 limit, and otherwise 0.
// An overloaded attempt meets no limit, because its latency grows for as long as it lasts.
func (o options) sustained(r result) float64 {
	withinLimit := !r.overloaded() && float64(r.P99) <= report.Milliseconds(o.p99)
	if r.Converged && (o.p99 == 0 || withinLimit) {
		return float64(r.Rate)
	}
	return 0
}

// saturated reports whether an attempt passed although it was offered far more writes than it accepted.
// Offering still more would change nothing.
func (o options) saturated(r result) bool {
	return o.sustained(r) > 0 && r.Rate <= r.Requested/2
}

// ramp raises the rate in large steps, with one attempt each. It returns the rate at which the search
// should start, and its attempts by rate.
func (o options) ramp(try func(rate float64) (result, error)) (start float64, attempts map[float64][]result, err error) {
	start = o.rate
	attempts = map[float64][]result{}
	for rate := o.rate; rate <= maxRate; rate *= rampFactor {
		r, err := try(rate)
		if err != nil {
			return 0, nil, err
		}
		attempts[rate] = []result{r}
		if o.sustained(r) == 0 {
			break
		}
		start = rate
		if o.saturated(r) {
			break
		}
	}
	return start, attempts, nil
}

// medianAttempt adds to the attempts at a rate until there are three, and returns their median, so
// that neither one stall nor one lucky attempt decides the search. It omits the third if the first two
// both keep up and pass, or both fail.
func (o options) medianAttempt(rate float64, all []result, try func(rate float64) (result, error)) (result, error) {
	for {
		r, err := try(rate)
		if err != nil {
			return r, err
		}
		all = append(all, r)
		slices.SortFunc(all, func(a, b result) int { return cmp.Compare(o.sustained(a), o.sustained(b)) })
		switch {
		case len(all) == 3:
			return all[1], nil
		case len(all) == 2 && (o.sustained(all[0]) >= minAccepted*rate || o.sustained(all[1]) == 0):
			return all[0], nil
		}
	}
}

// printAttempt prints a progress line for one rate of the search.
func (o options) printAttempt(r result) {
	verdict := "passed"
	switch {
	case !r.Converged:
		verdict = "data missing"
	case r.overloaded():
		verdict = "overloaded"
	case o.sustained(r) == 0:
		verdict = "over the latency limit"
	}
	fmt.Fprintf(o.progress, "maxrate: %s, %d keys per writer: offered %s writes/s, accepted %s, latency p50 %s ms and p99 %s ms, %s\n", r.System, r.N,
		report.Fixed(r.Requested, 0), report.Fixed(r.Rate, 0), report.Fixed(r.P50, 1), report.Fixed(r.P99, 1), verdict)
}
