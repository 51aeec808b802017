// Package reads implements the reads subcommand, which compares the reads of a Map with those of local Go maps.
package reads

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const help = `reads measures the reads of a model.Map, a sync.Map, and a Go map under a sync.RWMutex.

usage: bench reads [flags]

It measures hits, misses, values with a TTL, and prefixes of ten keys. Each is measured with one
reader, with several, and with one reader beside a local or a remote writer that never pauses.
Those values are strings. A second table has Get and GetShared for a small and a large struct,
and Owners, each beside its counterpart in plain Go.

`

// options holds the validated flags.
type options struct {
	keys     int // of each kind
	readers  int
	runs     int
	duration time.Duration // of one measurement
	targets  bool
}

const (
	maxKeys    = 1_000_000
	maxReaders = 1024
	// targetRatio is the most that a Get may take, as a multiple of the time of a sync.Map.
	targetRatio = 1.5
)

func parseFlags(args []string, stdout io.Writer) (options, error) {
	var o options
	fs := flag.NewFlagSet("reads", flag.ContinueOnError)
	fs.IntVar(&o.keys, "n", 10_000, "number of `keys` with a TTL, and of keys without one")
	fs.IntVar(&o.readers, "readers", 2, "`number` of goroutines in the case with several readers")
	fs.IntVar(&o.runs, "runs", 9, "`number` of times to repeat each measurement")
	fs.DurationVar(&o.duration, "duration", 100*time.Millisecond, "length of one measurement")
	cli.TargetsFlag(fs, &o.targets)
	if err := cli.Parse(fs, args, help, stdout); err != nil {
		return o, err
	}
	switch {
	case o.keys < keysPerPrefix || o.keys > maxKeys:
		return o, cli.Usagef("reads: -n: %d, want %d to %d", o.keys, keysPerPrefix, maxKeys)
	case o.readers < 2 || o.readers > maxReaders:
		return o, cli.Usagef("reads: -readers: %d, want 2 to %d", o.readers, maxReaders)
	case o.runs < 1:
		return o, cli.Usagef("reads: -runs: %d, want at least 1", o.runs)
	case o.duration < time.Millisecond || o.duration > time.Minute:
		return o, cli.Usagef("reads: -duration: %v, want 1ms to 1m", o.duration)
	}
	return o, nil
}

// A load is what happens while the reads are measured.
type load struct {
	name    string
	readers int
	writer  writerKind
}

type writerKind int

const (
	noWriter writerKind = iota
	localWriter
	remoteWriter
)

// Run runs the reads subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseFlags(args, stdout)
	if err != nil {
		return err
	}
	table := &report.Table{
		Title: "Time per read of string values in ns: mean / p99.9. The p99.9 includes reading the clock. Each is the median of the runs.\n" +
			"With several readers, the mean is the elapsed time divided by the reads of all.\n" +
			"The last column has the writer's rate while each of the three maps is read.",
		Header: []string{"load", "read", "Map", "sync.Map", "RWMutex", "Map ÷ sync.Map", "thousands of writes/s"},
	}
	var targets []report.Target
	data := newDataset(o.keys)
	for _, l := range []load{
		{name: "one reader", readers: 1},
		{name: fmt.Sprint(o.readers, " readers"), readers: o.readers},
		{name: "local writer", readers: 1, writer: localWriter},
		{name: "remote writer", readers: 1, writer: remoteWriter},
	} {
		fmt.Fprintln(stderr, "measuring:", l.name)
		rows, err := o.compare(ctx, data, l)
		if err != nil {
			return fmt.Errorf("reads: %s: %w", l.name, err)
		}
		for _, r := range rows {
			table.Add(r.cells(l)...)
			if r.kind.isGet {
				targets = append(targets, report.AtMost(l.name+", "+r.kind.name+": Map ÷ sync.Map", r.ratio().Median, targetRatio, 2, ""))
			}
		}
	}
	table.Print(stdout)

	fmt.Fprintln(stderr, "measuring: structs and owners")
	calls, err := o.compareCalls(ctx)
	if err != nil {
		return fmt.Errorf("reads: structs and owners: %w", err)
	}
	calls.Print(stdout)

	if o.targets {
		report.PrintTargets(stdout, targets)
	}
	return nil
}

// compare measures each kind of read on each store. The stores take turns, in an order that is reversed after each run.
func (o options) compare(ctx context.Context, data *dataset, l load) (rows []row, err error) {
	f, err := newFixture(ctx, data, l.writer == remoteWriter)
	defer func() { err = errors.Join(err, f.close()) }()
	if err != nil {
		return nil, err
	}
	for _, kind := range readKinds(data) {
		r := row{kind: kind}
		for run := range o.runs {
			for turn := range f.stores {
				i := turn
				if run%2 == 1 {
					i = len(f.stores) - 1 - turn
				}
				s, err := measure(ctx, f.stores[i], f.writerFor(l.writer, i), kind, l.readers, o.duration)
				if err != nil {
					return nil, err
				}
				r.samples[i] = append(r.samples[i], s)
			}
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// A row holds the runs of one kind of read under one load.
type row struct {
	kind    readKind
	samples [storeCount][]sample
}

func (r row) median(store int, of func(sample) float64) float64 {
	var values []float64
	for _, s := range r.samples[store] {
		values = append(values, of(s))
	}
	return report.Quantile(values, 0.5)
}

// ratio compares the mean times of the Map and the sync.Map within each run.
func (r row) ratio() report.Estimate {
	var ratios []float64
	for run, s := range r.samples[replicatedIndex] {
		ratios = append(ratios, s.mean/r.samples[syncIndex][run].mean)
	}
	return report.EstimateMedian(ratios)
}

func (r row) cells(l load) []string {
	cells := []string{l.name, r.kind.name}
	var writes []string
	for store := range storeCount {
		mean := r.median(store, func(s sample) float64 { return s.mean })
		tail := r.median(store, func(s sample) float64 { return s.tail })
		rate := r.median(store, func(s sample) float64 { return s.writeRate })
		cells = append(cells, report.Fixed(mean, 0)+" / "+report.Fixed(tail, 0))
		writes = append(writes, report.Fixed(rate/1000, 0))
	}
	ratio := r.ratio()
	return append(cells, report.Fixed(ratio.Median, 2)+" ("+ratio.Interval(2)+")", strings.Join(writes, " / "))
}
