package store

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const confirmHelp = `confirm measures how long a write takes to be confirmed by other nodes, or to become
readable on another node with its token, compared with an unconfirmed write. The nodes take
turns writing at a steady rate. Each write sets one of 1,000 keys to a 100-byte value.

usage: bench confirm [flags]

`

// confirmOptions holds the validated flags of the confirm subcommand.
type confirmOptions struct {
	dir      string
	nodes    int
	rate     float64       // total writes per second
	duration time.Duration // of each run
}

// RunConfirm runs the confirm subcommand.
func RunConfirm(ctx context.Context, args []string, stdout, _ io.Writer) (err error) {
	var o confirmOptions
	fs := flag.NewFlagSet("confirm", flag.ContinueOnError)
	fs.StringVar(&o.dir, "dir", "", "`directory` for the nodes' stores (default: the system's temporary directory)")
	fs.IntVar(&o.nodes, "nodes", 8, "number of `nodes`")
	fs.Float64Var(&o.rate, "rate", 400, "total `writes` per second across all nodes")
	fs.DurationVar(&o.duration, "duration", 5*time.Second, "length of each run")
	if err := cli.Parse(fs, args, confirmHelp, stdout); err != nil {
		return err
	}
	if o.nodes < 2 || o.rate <= 0 || o.duration <= 0 {
		return cli.Usagef("confirm: -nodes must be at least 2, and -rate and -duration must be positive")
	}
	if o.dir, err = os.MkdirTemp(o.dir, "bench-confirm-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	t := report.Table{Title: fmt.Sprintf("writes on %d nodes, at %g writes/s", o.nodes, o.rate), Header: []string{"nodes", "a write returns", "writes", "p50 ms", "p99 ms"}}
	for _, stored := range []bool{false, true} {
		if err := o.measureCluster(ctx, stored, &t); err != nil {
			return err
		}
	}
	t.Print(stdout)
	return nil
}

// measureCluster starts a cluster, with or without stores, and adds a row to t for each way of
// waiting for a write.
func (o confirmOptions) measureCluster(ctx context.Context, stored bool, t *report.Table) (err error) {
	var nodes []*nodeBackend
	defer func() {
		for _, n := range nodes {
			err = errors.Join(err, n.close())
		}
	}()
	name := "without a store"
	for i := range o.nodes {
		var cfg gossip.Config
		if i > 0 {
			cfg.Join = []string{nodes[0].node.Status().Addr}
		}
		if stored {
			name, cfg.Dir = "SyncAlways", filepath.Join(o.dir, fmt.Sprint(i))
		}
		n, err := startNode(fmt.Sprint("n", i), cfg)
		if err != nil {
			return err
		}
		nodes = append(nodes, n)
	}
	if err := awaitPeers(ctx, nodes); err != nil {
		return err
	}
	confirm := func(copies gossip.Copies) func(context.Context, int) error {
		return func(ctx context.Context, writer int) error { return nodes[writer].node.Confirm(ctx, copies) }
	}
	for _, s := range []struct {
		name string
		wait func(ctx context.Context, writer int) error
	}{
		{"at once", func(context.Context, int) error { return nil }},
		{"when 2 nodes have it", confirm(2)},
		{"when a majority has it", confirm(gossip.Majority)},
		{"when all have it", confirm(gossip.All)},
		{"when the next node shows it", func(ctx context.Context, writer int) error {
			return nodes[(writer+1)%len(nodes)].node.Await(ctx, nodes[writer].node.Token())
		}},
	} {
		times, err := o.measure(ctx, nodes, s.wait)
		if err != nil {
			return fmt.Errorf("%s, %s: %w", name, s.name, err)
		}
		t.Add(name, s.name, fmt.Sprint(len(times)), report.Fixed(report.Quantile(times, .5), 3), report.Fixed(report.Quantile(times, .99), 3))
	}
	return nil
}

// measure makes all nodes write, and returns the milliseconds that each write took, including wait.
func (o confirmOptions) measure(ctx context.Context, nodes []*nodeBackend, wait func(ctx context.Context, writer int) error) ([]float64, error) {
	times, errs := make([][]float64, len(nodes)), make([]error, len(nodes))
	interval := time.Duration(float64(len(nodes)) / o.rate * float64(time.Second))
	began := time.Now()
	var all sync.WaitGroup
	for w, n := range nodes {
		all.Go(func() {
			due := began.Add(interval * time.Duration(w) / time.Duration(len(nodes)))
			for i := 0; errs[w] == nil && (i == 0 || time.Since(began) < o.duration); i++ {
				time.Sleep(time.Until(due))
				begin := time.Now()
				if errs[w] = n.put(ctx, fmt.Sprintf("key/%016d", (i*len(nodes)+w)%keyCount), make([]byte, 100)); errs[w] == nil {
					errs[w] = wait(ctx, w)
				}
				times[w] = append(times[w], report.Milliseconds(time.Since(begin)))
				due = due.Add(interval)
				if now := time.Now(); due.Before(now) {
					due = now // don't burst to catch up
				}
			}
		})
	}
	all.Wait()
	return slices.Concat(times...), errors.Join(errs...)
}
