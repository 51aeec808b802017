// Package compare implements the subcommands that compare this library with memberlist (catchup,
// latency, maxrate, and idle) and with further peers (ratios and workloads).
package compare

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A Command is a subcommand that runs the same measurement on each system.
type Command struct {
	name     string
	help     string
	defaults options
	// tables prints the results.
	tables func(w io.Writer, o options, results []result)
	// systems lists the systems to choose from. The default is [cluster.Builtin].
	systems cluster.Systems
	// ownLoad enables the flags that describe a write load and network faults.
	ownLoad bool
	// baseline adds [machine] to the systems.
	baseline bool
	// series lists the measurements. All runs of one end before the next starts.
	series []series
}

// A series is a measurement at which the systems take turns.
type series struct {
	// measure measures one system once, and calls emit with each result.
	measure func(ctx context.Context, o options, s cluster.System, emit func(result)) error
	// skip, if not nil, reports whether the measurement does not apply to a system.
	skip func(cluster.System) bool
	// ratios lists the columns in which this library is compared with the other systems.
	ratios []column
}

// machine stands for hand-written code that is not a replicated system.
var machine = cluster.System{Name: "machine"}

// options holds the validated flags.
type options struct {
	n        int // number of keys; for maxrate, 0 selects two default sizes
	nodes    int
	rate     float64 // total writes per second
	duration time.Duration
	p99      time.Duration // maxrate's limit for the 99th percentile of the latency; 0 means no limit
	runs     int           // 0 means until [report.Enough]
	targets  bool
	systems  []cluster.System
	json     bool
	profile  string
	chart    string // the SVG file that ratios writes
	network  cluster.Network
	variant  cluster.Variant

	quick      bool // maxrate makes one short search
	throughput bool // latency also measures the saturation rate

	progress io.Writer
}

const (
	maxNodes    = 100
	maxKeys     = 10_000_000
	maxRate     = 100_000_000
	maxRuns     = 1000
	maxDuration = time.Hour
)

// parse parses and validates the flags. -nodes, -rate, and -duration exist only if the command has
// a default for them.
func (c Command) parse(args []string, stdout io.Writer) (options, error) {
	o := c.defaults
	fs := flag.NewFlagSet(c.name, flag.ContinueOnError)
	minN := 1
	switch c.name {
	case "catchup", "ratios", "workloads":
		fs.IntVar(&o.n, "n", o.n, "number of `keys` that the new node must fetch; every node holds them in memory")
	case "maxrate":
		minN = 0
		fs.IntVar(&o.n, "n", o.n, "`keys` per writer (default: measure both 50,000 and 1,000)")
		fs.DurationVar(&o.p99, "p99", 0, "pass a rate only if 99% of writes are visible on all nodes within this `time` of when they were due (default: find the saturation rate)")
		fs.BoolVar(&o.quick, "quick", false, "change the defaults to -systems scuttlebutt -n 50000 -rate 10000 -duration 1.5s")
	case "latency":
		fs.IntVar(&o.n, "n", o.n, "`keys` per writer")
		fs.BoolVar(&o.throughput, "throughput", false, "also measure the saturation rate, with every writer writing as fast as it can")
	default:
		fs.IntVar(&o.n, "n", o.n, "`keys` per node")
	}
	if o.nodes > 0 {
		fs.IntVar(&o.nodes, "nodes", o.nodes, "number of `nodes`")
	}
	if o.rate > 0 {
		fs.Float64Var(&o.rate, "rate", o.rate, "total `writes` per second across all nodes; for maxrate, the first rate to try")
	}
	if o.duration > 0 {
		fs.DurationVar(&o.duration, "duration", o.duration, "length of each measurement")
	}
	runsHelp := "number of `times` to run each measurement; a confidence interval needs 6"
	if o.runs == 0 {
		runsHelp += " (default: " + report.EnoughHelp + ")"
	}
	fs.IntVar(&o.runs, "runs", o.runs, runsHelp)
	systems := c.systems
	if systems == nil {
		systems = cluster.Builtin()
	}
	list := slices.DeleteFunc(slices.Clone(systems), func(s cluster.System) bool { return s.Optional }).Names()
	fs.StringVar(&list, "systems", list, "comma-separated `systems` to measure, from "+systems.Names())
	if c.systems == nil {
		fs.BoolVar(&o.network.TLS, "tls", false, "encrypt all traffic with TLS; scuttlebutt only")
		fs.BoolVar(&o.network.Sign, "sign", false, "sign and verify all updates; scuttlebutt only")
	}
	if c.ownLoad {
		o.workloadFlags(fs)
		fs.BoolVar(&o.network.RefuseStreams, "refuse-streams", false, "refuse connections between nodes after they have joined; scuttlebutt only")
		fs.Float64Var(&o.network.Loss, "loss", 0, "`fraction` of datagrams to drop after the nodes have joined, from 0 to 0.9; scuttlebutt only")
	}
	if c.name == "ratios" {
		fs.StringVar(&o.chart, "chart", "", "write a chart of the results to this SVG `file`")
		cli.TargetsFlag(fs, &o.targets)
	}
	fs.BoolVar(&o.json, "json", false, "print one JSON object per result instead of a table")
	fs.StringVar(&o.profile, "cpuprofile", "", "write a CPU profile to this `file`; all measurements then share one process, which changes their results")
	if err := cli.Parse(fs, args, c.help, stdout); err != nil {
		return o, err
	}
	if o.quick {
		o.applyQuick(fs)
	}
	invalid := func(format string, args ...any) (options, error) {
		return o, cli.Usagef(c.name+": "+format, args...)
	}
	switch {
	case o.n < minN || o.n > maxKeys:
		return invalid("-n: %d, want %d to %d", o.n, minN, maxKeys)
	case c.defaults.nodes > 0 && (o.nodes < 2 || o.nodes > maxNodes):
		return invalid("-nodes: %d, want 2 to %d", o.nodes, maxNodes)
	case c.defaults.rate > 0 && (!(o.rate >= 1) || o.rate > maxRate):
		return invalid("-rate: %v, want 1 to %d writes per second", o.rate, maxRate)
	case c.defaults.duration > 0 && (o.duration < time.Second/10 || o.duration > maxDuration):
		return invalid("-duration: %v, want 100ms to %v", o.duration, maxDuration)
	case o.p99 < 0 || o.p99 > maxDuration:
		return invalid("-p99: %v, want 0 to %v", o.p99, maxDuration)
	case !(o.network.Loss >= 0 && o.network.Loss <= 0.9):
		return invalid("-loss: %v, want 0 to 0.9", o.network.Loss)
	case cli.Given(fs, "runs") && (o.runs < 1 || o.runs > maxRuns):
		return invalid("-runs: %d, want 1 to %d", o.runs, maxRuns)
	}
	if c.ownLoad {
		if err := o.checkWorkload(fs); err != nil {
			return invalid("%w", err)
		}
	}
	exclusive := o.exclusiveFlag()
	alone := exclusive != "" || o.quick || o.throughput
	if alone && !cli.Given(fs, "systems") {
		list = ourSystem
	}
	var err error
	if o.systems, err = systems.Parse(list); err != nil {
		return invalid("-systems: %w", err)
	}
	if exclusive != "" {
		if list != ourSystem {
			return invalid("%s works only with -systems scuttlebutt", exclusive)
		}
		o.systems = []cluster.System{o.network.Scuttlebutt()}
	}
	for i := range o.systems {
		o.systems[i].Variant = o.variant
	}
	if c.baseline {
		o.systems = slices.Insert(o.systems, 0, machine)
	}
	return o, nil
}

// Run runs the command.
func (c Command) Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := c.parse(args, stdout)
	if err != nil {
		return err
	}
	o.progress = stderr
	stop, err := cli.StartProfile(o.profile)
	if err != nil {
		return err
	}
	var results []result
	var ratios []ratio
	for _, s := range c.series {
		measured, err := o.alternate(ctx, c.name, s, stdout)
		if err != nil {
			return errors.Join(err, stop())
		}
		results, ratios = append(results, measured...), append(ratios, pairedRatios(measured, s.ratios)...)
	}
	if o.chart != "" {
		err = writeChart(o.chart, results)
	}
	if err := errors.Join(err, stop()); err != nil || o.json {
		return err
	}
	c.tables(stdout, o, results)
	printRatios(stdout, ratios)
	if o.targets {
		report.PrintTargets(stdout, ratioTargets(ratios))
	}
	return nil
}

// alternate measures all runs of a series. The systems take turns, and their order is reversed after
// each run, so that a drift in the machine's speed affects them equally.
func (o options) alternate(ctx context.Context, name string, s series, stdout io.Writer) (results []result, err error) {
	systems := slices.Clone(o.systems)
	if s.skip != nil {
		systems = slices.DeleteFunc(systems, s.skip)
	}
	total := ""
	if o.runs > 0 {
		total = fmt.Sprintf(" of %d", o.runs)
	}
	for run, begin := 1, time.Now(); ; run++ {
		emit := func(r result) {
			r.Run = run
			results = append(results, r)
			if o.json && err == nil {
				err = json.NewEncoder(stdout).Encode(r)
			}
		}
		for _, system := range systems {
			fmt.Fprintf(o.progress, "%s: run %d%s, %s\n", name, run, total, systemLabel(system.Name))
			if err := s.measure(ctx, o, system, emit); err != nil {
				return nil, err
			}
		}
		var estimates []report.Estimate
		for _, r := range pairedRatios(results, s.ratios) {
			estimates = append(estimates, r.estimate)
		}
		if err != nil || run == o.runs {
			return results, err
		}
		if o.runs == 0 && report.Enough(run, len(systems), time.Since(begin), estimates) {
			return results, nil
		}
		slices.Reverse(systems)
	}
}
