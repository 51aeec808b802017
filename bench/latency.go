package main

import (
	"context"
	"errors"
	"time"
)

const latencyHelp = `latency measures how long a write takes to become visible on all nodes while every node
writes at a steady rate.

usage: bench latency [flags]

It samples one write in a hundred, but at least a hundred per second if the rate allows.
The same load runs first as an unmeasured warm-up.

`

var latency = comparison{
	name: "latency", help: latencyHelp, networkFaults: true,
	defaults: comparisonOptions{n: 1000, nodes: 8, rate: 400, duration: 10 * time.Second},
	columns:  []column{columnRequested, columnRate, columnP50, columnP99, columnBytes, columnCPU},
	run: func(ctx context.Context, o comparisonOptions, s system, run int, each func(result)) error {
		r, err := o.measureLoad(ctx, s, o.n, o.rate)
		if err != nil {
			return err
		}
		r.Case, r.Run = "latency", run
		each(r)
		return nil
	},
}

const (
	// warmUp is how long, at most, a load runs before it is measured.
	warmUp = 2 * time.Second
	// convergeTimeout is how soon after the last write everything must be visible.
	convergeTimeout = 2 * time.Second
)

// measureLoad measures a cluster at one rate.
func (o comparisonOptions) measureLoad(ctx context.Context, s system, keys int, rate float64) (r result, err error) {
	r = newResult("", s.name, 0, o.nodes, keys)
	r.Requested = number(rate)
	f, err := s.launch(ctx, o.nodes)
	defer func() { err = errors.Join(err, f.close()) }()
	if err != nil {
		return r, err
	}
	l := newWorkload(f, keys, rate)
	if _, err := l.run(ctx, min(warmUp, o.duration), nil); err != nil {
		return r, err
	}
	before := l.total()
	m := startMeter(f)
	sampled := startSampler(f)
	took, err := l.run(ctx, o.duration, sampled)
	m.finish(&r)
	if err == nil {
		r.Converged = l.settled(ctx, convergeTimeout)
		err = context.Cause(ctx)
	}
	r.setLatencies(sampled.end())
	r.Seconds, r.Rate = number(took.Seconds()), number(float64(l.total()-before)/took.Seconds())
	return r, err
}
