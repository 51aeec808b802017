package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const idleHelp = `idle measures the traffic and CPU time of an idle cluster.

usage: bench idle [flags]

Every node writes its keys. Once all nodes have all keys, the cluster is left to settle
and is then measured.

`

var idle = comparison{
	name: "idle", help: idleHelp,
	defaults: comparisonOptions{n: 10_000, nodes: 8, duration: 30 * time.Second},
	columns:  []column{columnSeconds, columnNodeWire, columnNodeData, columnNodeCPU},
	run: func(ctx context.Context, o comparisonOptions, s system, run int, each func(result)) error {
		r, err := o.measureIdle(ctx, s)
		if err != nil {
			return err
		}
		r.Run = run
		each(r)
		return nil
	},
}

const (
	// fillTimeout is how long everything may take to be everywhere.
	fillTimeout = 30 * time.Second
	// settleTime is how long, at most, a cluster is left alone then.
	settleTime = 10 * time.Second
)

func (o comparisonOptions) measureIdle(ctx context.Context, s system) (r result, err error) {
	r = newResult("idle", s.name, 0, o.nodes, o.n)
	f, err := s.launch(ctx, o.nodes)
	defer func() { err = errors.Join(err, f.close()) }()
	if err != nil {
		return r, err
	}
	l := newWorkload(f, o.n, 0)
	if err := l.fill(ctx); err != nil {
		return r, err
	}
	if r.Converged = l.settled(ctx, fillTimeout); !r.Converged {
		fmt.Fprintf(o.progress, "idle: %s: the nodes have not converged after %v\n", s.name, fillTimeout)
	}
	if err := rest(ctx, min(settleTime, o.duration)); err != nil {
		return r, err
	}
	m := startMeter(f)
	begin := time.Now()
	err = rest(ctx, o.duration)
	r.Seconds = number(time.Since(begin).Seconds())
	m.finish(&r)
	return r, err
}

// fill has every node write each of its keys once, as fast as it may.
func (l *workload) fill(ctx context.Context) error {
	for k := range l.keys {
		for node, c := range l.nodes {
			l.lastSeq[node] = k + 1
			if err := c.put(ctx, recordKey(node, (k+1)%l.keys), recordValue(k+1)); err != nil {
				return err
			}
		}
	}
	return nil
}

// rest waits.
func rest(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
