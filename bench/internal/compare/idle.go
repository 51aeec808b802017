package compare

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const idleHelp = `idle measures the traffic and CPU time of an idle cluster.

usage: bench idle [flags]

Every node writes its keys. Once all nodes have all keys, the cluster is left to settle
and is then measured.

`

// Idle is the idle subcommand.
var Idle = Command{
	name: "idle", help: idleHelp,
	defaults: options{n: 10_000, nodes: 8, duration: 30 * time.Second, runs: 1},
	tables:   idleTables,
	series:   []series{{measure: idleOnce, ratios: []column{columnNodeWire, columnNodeCPU}}},
}

func idleOnce(ctx context.Context, o options, s cluster.System, emit func(result)) error {
	r, err := o.measureIdle(ctx, s)
	if err != nil {
		return err
	}
	emit(r)
	return nil
}

const (
	// fillTimeout limits the wait for all nodes to have all keys.
	fillTimeout = 30 * time.Second
	// settleTime is the longest pause between filling the cluster and measuring it.
	settleTime = 10 * time.Second
)

func (o options) measureIdle(ctx context.Context, s cluster.System) (r result, err error) {
	r = newResult("idle", s.Name, o.nodes, o.n)
	nodes, err := s.Launch(ctx, o.nodes)
	defer func() { err = errors.Join(err, nodes.Close()) }()
	if err != nil {
		return r, err
	}
	w := cluster.NewWorkload(nodes, o.n, 0)
	if err := w.Fill(ctx); err != nil {
		return r, err
	}
	r.Converged = w.AwaitVisible(ctx, fillTimeout)
	if !r.Converged {
		fmt.Fprintf(o.progress, "idle: %s: the nodes have not converged after %v\n", s.Name, fillTimeout)
	}
	if err := cluster.Sleep(ctx, min(settleTime, o.duration)); err != nil {
		return r, err
	}
	m := startMeter(nodes)
	begin := time.Now()
	err = cluster.Sleep(ctx, o.duration)
	r.Seconds = report.Number(time.Since(begin).Seconds())
	m.finish(&r)
	return r, err
}
