package compare

import (
	"context"
	"errors"
	"fmt"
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
	defaults: options{n: 1000, nodes: 8, rate: 400, duration: 10 * time.Second},
	columns:  []column{columnRequested, columnRate, columnP50, columnP99, columnBytes, columnCPU},
	measure: func(ctx context.Context, o options, s cluster.System, emit func(result)) error {
		r, err := o.measureLoad(ctx, s, o.n, o.rate)
		if err != nil {
			return err
		}
		r.Case = "latency"
		emit(r)
		return nil
	},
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
the gap. Each rate is tested on a new cluster. For a system that throttles writers, the
result is the rate that it accepted.

`

// MaxRate is the maxrate subcommand.
var MaxRate = Command{
	name: "maxrate", help: maxrateHelp, networkFaults: true,
	defaults: options{nodes: 8, rate: 2000, duration: 5 * time.Second},
	columns:  []column{columnRequested, columnRate, columnP50, columnP99, columnBytes, columnCPU},
	measure: func(ctx context.Context, o options, s cluster.System, emit func(result)) error {
		loads := []int{50_000, 1000}
		if o.n > 0 {
			loads = []int{o.n}
		}
		for _, keys := range loads {
			r, err := o.search(ctx, keys, s.Name, func(rate float64) (result, error) {
				return o.measureLoad(ctx, s, keys, rate)
			})
			if err != nil {
				return err
			}
			r.Case = "maxrate"
			emit(r)
		}
		return nil
	},
}

const (
	bisectSteps = 3    // between a rate that passes and twice that rate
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
		r, err := try(rate)
		if err != nil || ctx.Err() != nil {
			return best, errors.Join(err, context.Cause(ctx))
		}
		o.printAttempt(r)
		ok := r.Converged && (o.p99 == 0 || float64(r.P99) <= report.Milliseconds(o.p99))
		if ok && r.Rate >= best.Rate {
			best = r
		}
		if ok && float64(r.Rate) >= minAccepted*rate {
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

// printAttempt prints a progress line for one rate of the search.
func (o options) printAttempt(r result) {
	verdict := "too high"
	if r.Converged {
		verdict = "visible in time"
	}
	fmt.Fprintf(o.progress, "maxrate: %s, %d keys per node: requested %s writes/s, got %s, p50 %s ms, p99 %s ms, %s\n", r.System, r.N,
		report.Fixed(r.Requested, 0), report.Fixed(r.Rate, 0), report.Fixed(r.P50, 1), report.Fixed(r.P99, 1), verdict)
}
