package store

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/pace"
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
	if o.nodes < 2 || o.rate <= 0 || math.IsNaN(o.rate) || o.duration <= 0 {
		return cli.Usagef("confirm: -nodes must be at least 2, and -rate and -duration must be positive")
	}
	if o.dir, err = os.MkdirTemp(o.dir, "bench-confirm-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	t := report.Table{
		Title: fmt.Sprintf("Time until a write returns, on %d nodes with one writer each, and %g writes/s due in total\n", o.nodes, o.rate) +
			"Time in the call excludes waiting for earlier writes. Overloaded writers did not get to all writes that were due.\n" + pace.TimerNote,
		Header:      []string{"store", "a write returns", "total writes/s", "since due (ms): median", "p99", "in the call (ms): median", "p99"},
		TextColumns: 1,
	}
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
		r, err := o.measure(ctx, func(writer, i int) error {
			if err := nodes[writer].put(ctx, keyOf(i%keyCount), valueOf(i)); err != nil {
				return err
			}
			return s.wait(ctx, writer)
		})
		if err != nil {
			return fmt.Errorf("%s, %s: %w", name, s.name, err)
		}
		t.Add(append([]string{name, s.name}, r.cells()...)...)
	}
	return nil
}

// catchUpTime is how long after a run its writers may still start the writes that were due.
const catchUpTime = time.Second

// A confirmResult is one run of the confirm subcommand.
type confirmResult struct {
	sinceDue, inCall []float64 // for each write, in milliseconds
	took             time.Duration
	overloaded       bool // some writes never started, so sinceDue lacks the longest times
}

func (r confirmResult) cells() []string {
	rate := report.Fixed(float64(len(r.inCall))/r.took.Seconds(), 0)
	quantile := func(ms []float64, q float64) string { return report.Fixed(report.Quantile(ms, q), 3) }
	median, p99 := quantile(r.sinceDue, .5), quantile(r.sinceDue, .99)
	if r.overloaded {
		median, p99 = "overloaded", "overloaded"
	}
	return []string{rate, median, p99, quantile(r.inCall, .5), quantile(r.inCall, .99)}
}

// measure times the writes of one run, which are numbered across all writers. A late write does not
// move the schedule.
func (o confirmOptions) measure(ctx context.Context, write func(writer, i int) error) (confirmResult, error) {
	results := make([]confirmResult, o.nodes)
	errs := make([]error, o.nodes)
	began := time.Now()
	var all sync.WaitGroup
	for w := range o.nodes {
		all.Go(func() { results[w], errs[w] = o.runWriter(ctx, w, began, write) })
	}
	all.Wait()
	total := confirmResult{took: max(o.duration, time.Since(began))}
	for _, r := range results {
		total.sinceDue = append(total.sinceDue, r.sinceDue...)
		total.inCall = append(total.inCall, r.inCall...)
		total.overloaded = total.overloaded || r.overloaded
	}
	return total, errors.Join(errs...)
}

// runWriter makes one node's share of the writes.
func (o confirmOptions) runWriter(ctx context.Context, writer int, began time.Time, write func(writer, i int) error) (r confirmResult, err error) {
	for i := writer; float64(i) < o.rate*o.duration.Seconds(); i += o.nodes {
		due := began.Add(time.Duration(float64(i) * float64(time.Second) / o.rate))
		if err := pace.Until(ctx, due); err != nil {
			return r, err
		}
		start := time.Now()
		if start.Sub(began) > o.duration+catchUpTime {
			r.overloaded = true
			break
		}
		if err := write(writer, i); err != nil {
			return r, err
		}
		end := time.Now()
		r.sinceDue = append(r.sinceDue, report.Milliseconds(end.Sub(due)))
		r.inCall = append(r.inCall, report.Milliseconds(end.Sub(start)))
	}
	return r, nil
}
