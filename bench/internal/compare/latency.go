package compare

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const latencyHelp = `latency measures how long a write takes to become visible on all nodes at a steady write
rate, and checks the data. With -throughput, it also measures the highest rate.

usage: bench latency [flags]

To measure your own workload in about 30 s, adjust this command:

  bench ` + OwnWorkload + `

A write is timed from when it was due. The same load runs first as an unmeasured warm-up.
-throughput, and the flags marked "scuttlebutt only," change the default of -systems to
scuttlebutt.

`

// OwnWorkload is an example of the command line with which users measure their own workload.
const OwnWorkload = "latency -throughput -nodes 3 -writers 6 -n 1000 -value 256 -type map -store interval -tls -rate 2000"

// Latency is the latency subcommand.
var Latency = Command{
	name: "latency", help: latencyHelp, ownLoad: true,
	defaults: options{n: 1000, nodes: 8, rate: 400, duration: 10 * time.Second, runs: 1},
	tables:   latencyTables,
	series:   []series{{measure: latencyOnce, ratios: []column{columnP50, columnP99}}},
}

func latencyOnce(ctx context.Context, o options, s cluster.System, emit func(result)) error {
	r, err := o.load(ctx, s, o.n, o.rate)
	if err != nil {
		return err
	}
	r.Case = "latency"
	emit(r)
	if !o.throughput {
		return nil
	}
	r, err = o.load(ctx, s, o.n, maxRate)
	if err != nil {
		return err
	}
	r.Case = "throughput"
	// The writers had no schedule that they could keep.
	r.Requested = report.Missing
	r.P50 = report.Missing
	r.P99 = report.Missing
	r.Unstarted = 0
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
	w := s.Variant.NewWorkload(nodes, keys, rate)
	if err := prepare(ctx, s.Variant, nodes, w); err != nil {
		return r, err
	}
	if _, err := w.Run(ctx, min(warmUp, o.duration), nil); err != nil {
		return r, err
	}
	before := w.Total()
	m := startMeter(nodes)
	sampled := cluster.StartSampler(nodes)
	begin := time.Now()
	took, err := w.Run(ctx, o.duration, sampled)
	m.finish(&r)
	if err == nil {
		r.Converged = w.AwaitVisible(ctx, convergeTimeout)
		err = context.Cause(ctx)
	}
	r.Unstarted = w.Unstarted()
	ms := sampled.Stop()
	r.P50, r.P99 = report.Number(report.Quantile(ms, 0.5)), report.Number(report.Quantile(ms, 0.99))
	writes := report.Number(w.Total() - before)
	r.Seconds = report.Number(took.Seconds())
	r.Rate = writes / r.Seconds
	if r.Converged {
		r.Delivered = writes / report.Number(w.VisibleAt().Sub(begin).Seconds())
	}
	r.Keys = report.Number(nodes[0].Len())
	return r, err
}

// prepare brings a new cluster into the state that a variant calls for.
func prepare(ctx context.Context, v cluster.Variant, nodes cluster.Nodes, w *cluster.Workload) error {
	if v.Random {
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
