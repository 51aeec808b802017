package compare

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const catchupHelp = `catchup measures how long a new node takes to fetch the cluster's data. The node has
already joined, and is timed from its first message until it has every key.

usage: bench catchup [flags]

All other nodes start with all keys. The baseline ("machine" in JSON) is a plain transfer:
hand-written encoding, TCP, decoding, and insertion into a presized map. To measure on one
core, set GOMAXPROCS=1.

`

// Catchup is the catchup subcommand.
var Catchup = Command{
	name: "catchup", help: catchupHelp, baseline: true,
	defaults: options{n: 100_000, nodes: 2},
	tables:   catchupTables,
	series:   []series{{measure: catchupOnce, ratios: []column{columnSeconds, columnCPU}}},
}

func catchupOnce(ctx context.Context, o options, s cluster.System, emit func(result)) error {
	r, err := o.fetch(ctx, s, o.nodes)
	if err != nil {
		return err
	}
	r.Case, r.Nodes = "catchup", o.nodes
	emit(r)
	return nil
}

const (
	// preloadTimeout limits the wait for the existing nodes to have all keys.
	preloadTimeout = 2 * time.Minute
	// catchupTimeout limits the wait for the new node to have all keys.
	catchupTimeout = time.Minute
)

// measureCatchup measures one new node. If the system fails to catch up, that is a result that has
// not converged, and not an error.
func measureCatchup(ctx context.Context, o options, s cluster.System) (result, error) {
	// The size excludes encoding overhead. If only the overhead puts the state over the limit, the
	// system reports the error itself.
	size := int64(o.n) * int64(cluster.KeySize+len(s.Variant.Encode(cluster.Key(0, 0), cluster.Value(1))))
	if s.MaxState > 0 && size > int64(s.MaxState) {
		fmt.Fprintf(o.progress, "catchup: %s cannot fetch %d MiB of keys and values: it exchanges at most %d MiB\n", s.Name, size>>20, s.MaxState>>20)
		return newResult("catchup", s.Name, o.nodes, o.n), nil
	}
	before := liveHeap()
	r, err := runCatchup(ctx, o, s)
	r.PeakHeap -= report.Number(before)
	return r, err
}

// runCatchup is like measureCatchup, but its PeakHeap is that of the whole process.
func runCatchup(ctx context.Context, o options, s cluster.System) (r result, err error) {
	r = newResult("catchup", s.Name, o.nodes, o.n)
	var nodes cluster.Nodes
	defer func() { err = errors.Join(err, nodes.Close()) }()
	// The first node writes while it is still alone, so that it is not throttled.
	for i := range o.nodes - 1 {
		c, err := s.Join(ctx, nodes, i)
		if err != nil {
			return r, err
		}
		nodes = append(nodes, c)
		if err := c.Start(ctx); err != nil {
			fmt.Fprintf(o.progress, "catchup: %s: %v\n", s.Name, err)
			return r, nil
		}
		if i > 0 {
			continue
		}
		for k := range o.n {
			if err := c.Put(ctx, cluster.Key(0, k), cluster.Value(k+1)); err != nil {
				return r, err
			}
		}
	}
	err = cluster.Await(ctx, preloadTimeout, func() bool { return nodes[len(nodes)-1].Len() == o.n })
	if errors.Is(err, cluster.ErrTimeout) {
		return r, nil
	} else if err != nil {
		return r, err
	}
	if s.Variant.Aged {
		if err := nodes.Age(ctx); err != nil {
			return r, err
		}
	}
	joiner, err := s.Join(ctx, nodes, o.nodes-1)
	if err != nil {
		return r, err
	}
	nodes = append(nodes, joiner)
	m := startMeter(nodes)
	if err := joiner.Start(ctx); err != nil { // for example, the state is too large for memberlist
		fmt.Fprintf(o.progress, "catchup: %s: %v\n", s.Name, err)
		m.finish(&r)
		return r, nil
	}
	err = cluster.Await(ctx, catchupTimeout, func() bool { return joiner.Len() == o.n && (!s.Variant.Watch || joiner.Watched() >= o.n) })
	took := time.Since(joiner.StartTime())
	m.finish(&r)
	r.PeakHeap = r.Heap + report.Number(m.heap)
	switch {
	case errors.Is(err, cluster.ErrTimeout):
		return r, nil
	case err != nil:
		return r, err
	}
	r.Seconds, r.Rate = report.Number(took.Seconds()), report.Number(float64(o.n)/took.Seconds())
	r.Converged = hasRecords(o.n, joiner.Get)
	return r, nil
}

// hasRecords reports whether get returns exactly the value of each of the n records of a fetch.
func hasRecords(n int, get func(key string) ([]byte, bool)) bool {
	for k := range n {
		if value, _ := get(cluster.Key(0, k)); !bytes.Equal(value, cluster.Value(k+1)) {
			return false
		}
	}
	return true
}
