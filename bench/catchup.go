package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const catchupHelp = `catchup measures how long a new node takes to fetch the cluster's data. The node has
already joined, and is timed from its first message until it has every key.

usage: bench catchup [flags]

All other nodes start with all keys. The "machine" row is a baseline from the same run:
hand-written encoding, TCP, decoding, and insertion into a map.

`

var catchup = comparison{
	name: "catchup", help: catchupHelp,
	defaults: comparisonOptions{n: 100_000, nodes: 2},
	columns:  []column{columnSeconds, columnRecords, columnPerRecord, columnCPU, columnHeap},
	run: func(ctx context.Context, o comparisonOptions, s system, run int, each func(result)) error {
		if s.name == o.systems[0].name {
			r, err := measureWhole(o.n)
			if err != nil {
				return err
			}
			r.Case, r.Run, r.Nodes = "catchup", run, o.nodes
			each(r)
		}
		r, err := measureCatchup(ctx, o, s)
		if err != nil {
			return err
		}
		r.Run = run
		each(r)
		return nil
	},
	summarize: printRatio("catchup"),
}

const (
	// preloadTimeout is how long the nodes before the newcomer may take to have everything.
	preloadTimeout = 2 * time.Minute
	// catchupTimeout is how long the newcomer may take.
	catchupTimeout = time.Minute
)

// measureCatchup measures one newcomer.
func measureCatchup(ctx context.Context, o comparisonOptions, s system) (r result, err error) {
	r = newResult("catchup", s.name, 0, o.nodes, o.n)
	var f fleet
	defer func() { err = errors.Join(err, f.close()) }()
	// The first one writes while it is alone: nothing holds it back.
	for i := range o.nodes - 1 {
		c, err := s.join(ctx, f, i)
		if err != nil {
			return r, err
		}
		f = append(f, c)
		if err := c.begin(ctx); err != nil {
			fmt.Fprintf(o.progress, "catchup: %s: %v\n", s.name, err)
			return r, nil
		}
		if i > 0 {
			continue
		}
		for k := range o.n {
			if err := c.put(ctx, recordKey(0, k), recordValue(k+1)); err != nil {
				return r, err
			}
		}
	}
	err = await(ctx, preloadTimeout, func() bool { return f[len(f)-1].size() == o.n })
	if errors.Is(err, errTooLong) {
		return r, nil
	} else if err != nil {
		return r, err
	}
	joiner, err := s.join(ctx, f, o.nodes-1)
	if err != nil {
		return r, err
	}
	f = append(f, joiner)
	m := startMeter(f)
	if err := joiner.begin(ctx); err != nil { // its state is too large for it, say
		fmt.Fprintf(o.progress, "catchup: %s: %v\n", s.name, err)
		m.finish(&r)
		return r, nil
	}
	err = await(ctx, catchupTimeout, func() bool { return joiner.size() == o.n })
	took := time.Since(joiner.begun())
	m.finish(&r)
	switch {
	case errors.Is(err, errTooLong):
		return r, nil
	case err != nil:
		return r, err
	}
	r.Seconds, r.Rate = number(took.Seconds()), number(float64(o.n)/took.Seconds())
	r.Converged = true
	for k := range o.n {
		value, _ := joiner.get(recordKey(0, k))
		r.Converged = r.Converged && seqOf(value) == k+1
	}
	return r, nil
}
