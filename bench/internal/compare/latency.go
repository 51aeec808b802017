package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const latencyHelp = `latency measures how long a write takes to become visible on all nodes while every node
writes at a steady rate.

usage: bench latency [flags]

It samples one write in a hundred, but at least a hundred per second if the rate allows.
The same load runs first as an unmeasured warm-up.

`

// Latency is the latency subcommand.
var Latency = Command{
	name: "latency", help: latencyHelp, networkFaults: true,
	defaults: options{n: 1000, nodes: 8, rate: 400, duration: 10 * time.Second, runs: 1},
	columns:  []column{columnRequested, columnRate, columnP50, columnP99, columnBytes, columnCPU},
	series:   []series{{measure: latencyOnce, ratios: []column{columnP50, columnP99}}},
}

func latencyOnce(ctx context.Context, o options, s cluster.System, emit func(result)) error {
	r, err := o.load(ctx, s, o.n, o.rate)
	if err != nil {
		return err
	}
	r.Case = "latency"
	emit(r)
	return nil
}

const (
	// warmUp is the longest that a load runs before it is measured.
	warmUp = 2 * time.Second
	// convergeTimeout is the time after the last write by which all writes must be visible.
	convergeTimeout = 2 * time.Second
)

// measureLoad starts a cluster and measures it at one write rate.
func (o options) measureLoad(ctx context.Context, s cluster.System, keys int, rate float64) (r result, err error) {
	r = newResult("", s.Name, o.nodes, keys)
	r.Requested = report.Number(rate)
	nodes, err := s.Launch(ctx, o.nodes)
	defer func() { err = errors.Join(err, nodes.Close()) }()
	if err != nil {
		return r, err
	}
	w := cluster.NewWorkload(nodes, keys, rate)
	if err := prepare(ctx, s.Variant, nodes, w); err != nil {
		return r, err
	}
	if _, err := w.Run(ctx, min(warmUp, o.duration), nil); err != nil {
		return r, err
	}
	before := w.Total()
	m := startMeter(nodes)
	sampled := cluster.StartSampler(nodes)
	took, err := w.Run(ctx, o.duration, sampled)
	m.finish(&r)
	if err == nil {
		r.Converged = w.AwaitVisible(ctx, convergeTimeout)
		err = context.Cause(ctx)
	}
	r.Unstarted = w.Unstarted()
	ms := sampled.Stop()
	r.P50, r.P99 = report.Number(report.Quantile(ms, 0.5)), report.Number(report.Quantile(ms, 0.99))
	r.Seconds, r.Rate = report.Number(took.Seconds()), report.Number(float64(w.Total()-before)/took.Seconds())
	return r, err
}

// prepare brings a new cluster into the state that a variant calls for.
func prepare(ctx context.Context, v cluster.Variant, nodes cluster.Nodes, w *cluster.Workload) error {
	if w.Random = v.Random; v.Random {
		if err := w.Fill(ctx); err != nil {
			return err
		}
		if !w.AwaitVisible(ctx, preloadTimeout) {
			return errors.Join(fmt.Errorf("the nodes did not have all keys after %v", preloadTimeout), context.Cause(ctx))
		}
	}
	if v.Aged {
		return nodes.Age(ctx)
	}
	return nil
}

const maxrateHelp = `maxrate searches for the highest write rate at which every write is visible on all nodes
within 2 s of the last one.

usage: bench maxrate [flags]

With -p99, a rate passes only if 99% of the writes are also visible on all nodes within
that time. The search doubles a rate that passes, halves one that fails, and then narrows
the gap. Each rate is tested up to three times, on new clusters, and the median attempt
counts. For a system that throttles writers, the result is the rate that it accepted.

`

// MaxRate is the maxrate subcommand.
var MaxRate = Command{
	name: "maxrate", help: maxrateHelp, networkFaults: true,
	defaults: options{nodes: 8, rate: 2000, duration: 5 * time.Second, runs: 1},
	columns:  []column{columnRequested, columnRate, columnP50, columnP99, columnBytes, columnCPU},
	series:   []series{{measure: maxrateOnce, ratios: []column{columnRate}}},
}

func maxrateOnce(ctx context.Context, o options, s cluster.System, emit func(result)) error {
	loads := []int{50_000, 1000}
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
	bisectSteps = 4    // between a rate that passes and twice that rate
	minAccepted = 0.95 // fraction of the requested rate that the system must accept
	minRate     = 10   // writes per second; the search gives up below this
)

// search returns the result with the highest rate that converged and met the -p99 limit. If there
// is none, the result's rate is 0.
func (o options) search(ctx context.Context, keys int, system string, try func(rate float64) (result, error)) (best result, err error) {
	passed, failed := 0.0, 0.0
	best = newResult("", system, o.nodes, keys)
	best.Rate = 0
	for rate, steps := o.rate, 0; ; {
		r, err := o.medianAttempt(ctx, rate, try)
		if err != nil {
			return best, err
		}
		if o.sustained(r) > float64(best.Rate) {
			best = r
		}
		if o.sustained(r) >= minAccepted*rate {
			passed = rate
		} else {
			failed = rate
		}
		switch {
		case passed == 0 && rate/2 < minRate, failed == 0 && 2*rate > maxRate:
			return best, nil
		case passed == 0:
			rate /= 2
		case failed == 0:
			rate *= 2
		case steps == bisectSteps:
			return best, nil
		default:
			steps++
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

// medianAttempt returns the median of three attempts at a rate, so that neither one stall nor one
// lucky attempt decides the search. It omits the third if the first two both pass, or both sustain nothing.
func (o options) medianAttempt(ctx context.Context, rate float64, try func(rate float64) (result, error)) (result, error) {
	var all []result
	for {
		r, err := try(rate)
		if err != nil || ctx.Err() != nil {
			return r, errors.Join(err, context.Cause(ctx))
		}
		o.printAttempt(r)
		all = append(all, r)
		slices.SortFunc(all, func(a, b result) int { return cmp.Compare(o.sustained(a), o.sustained(b)) })
		if len(all) == 3 || len(all) == 2 && (o.sustained(all[0]) >= minAccepted*rate || o.sustained(all[1]) == 0) {
			return all[1], nil
		}
	}
}

// printAttempt prints a progress line for one rate of the search.
func (o options) printAttempt(r result) {
	verdict := "too high"
	if o.sustained(r) > 0 {
		verdict = "visible in time"
	}
	fmt.Fprintf(o.progress, "maxrate: %s, %d keys per node: requested %s writes/s, got %s, p50 %s ms, p99 %s ms, %s\n", r.System, r.N,
		report.Fixed(r.Requested, 0), report.Fixed(r.Rate, 0), report.Fixed(r.P50, 1), report.Fixed(r.P99, 1), verdict)
}
