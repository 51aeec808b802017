// Package paper implements the paper subcommand, which repeats the experiments of the Scuttlebutt
// paper in the simulator and draws their figures.
package paper

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const help = `paper runs the paper's experiments on the real engine in the simulator, in virtual time.

usage: bench paper [flags]

It prints the measured results next to the paper's, which were read from its plots.
It writes each figure as SVG, PNG, and CSV; the same seed produces the same CSV.
A full run takes a few minutes on two cores.

`

// definitions explains the terms in the tables.
const definitions = `Times are virtual, and values are sampled once per second.
  paper           an approximate value, read from the paper's plots
  stale keys      keys that are older at a participant than at their owner; the mean per participant ("# stale")
  staleness       the age of the oldest write that a participant lacks, unless it has a later write to that key
  worst reader    the highest staleness of any participant ("max staleness")
  typical reader  the mean of the participants' staleness
  capacity        the highest write rate that exchanges can carry
  Jain's index    the fairness of the write rates; 1 if all are equal
`

// options holds the validated flags.
type options struct {
	out     string // directory for figures; empty if none are written
	seed    int64
	quick   bool
	targets bool
}

// sizes holds the cluster sizes of all experiments.
type sizes struct {
	reconcile clusterSize
	control   []clusterSize
	spread    []int // node counts
	seeds     int   // runs for each node count in spread
}

var (
	fullSizes = sizes{
		reconcile: clusterSize{nodes: 128, keys: 64, budget: 100},
		control:   []clusterSize{{nodes: 64, keys: 64, budget: 100}, {nodes: 128, keys: 64, budget: 100}},
		spread:    []int{10, 30, 100, 300, 1000, 3000, 10_000},
		seeds:     15,
	}
	// quickSizes has about the same ratio of load to budget as fullSizes.
	quickSizes = sizes{
		reconcile: clusterSize{nodes: 24, keys: 64, budget: 18},
		control:   []clusterSize{{nodes: 12, keys: 64, budget: 18}, {nodes: 24, keys: 64, budget: 18}},
		spread:    []int{10, 30, 100},
		seeds:     5,
	}
)

// experiments holds the settings and results of all experiments.
type experiments struct {
	options
	sizes
	even, skewed []reconcileResult // by ordering; only even includes the baselines
	controls     [][]controlResult // by cluster size and controller
	modest       controlResult
	spreadTimes  [][]float64 // in seconds, by node count and seed
}

// Run runs the paper subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseFlags(args, stdout)
	if err != nil {
		return err
	}
	if o.out != "" {
		if err := ensureWritable(o.out); err != nil {
			return cli.Usagef("paper: -out: %w", err)
		}
	}
	p := &experiments{options: o, sizes: fullSizes}
	if o.quick {
		p.sizes = quickSizes
	}
	return p.run(ctx, stdout, stderr)
}

// run runs all experiments, saves the figures, and prints the tables.
func (p *experiments) run(ctx context.Context, stdout, stderr io.Writer) error {
	if err := runJobs(ctx, p.jobs(), stderr); err != nil {
		return err
	}
	figures := p.figures()
	if p.out != "" {
		for _, f := range figures {
			if err := f.save(p.out); err != nil {
				return err
			}
		}
		fmt.Fprintf(stderr, "%d figures in %s\n", len(figures), filepath.Clean(p.out))
	}
	p.printResults(stdout)
	return nil
}

func parseFlags(args []string, stdout io.Writer) (options, error) {
	var o options
	fs := flag.NewFlagSet("paper", flag.ContinueOnError)
	fs.StringVar(&o.out, "out", "", "`directory` for figures, created if needed (default: bench/figures in the repository root, otherwise the current directory; with -quick, no figures)")
	fs.Int64Var(&o.seed, "seed", 1, "random seed")
	fs.BoolVar(&o.quick, "quick", false, "run a small version with fewer nodes and the same load; its results are not comparable with the paper's")
	cli.TargetsFlag(fs, &o.targets)
	if err := cli.Parse(fs, args, help, stdout); err != nil {
		return o, err
	}
	given := cli.Given(fs, "out")
	switch {
	case given && o.out == "":
		return o, cli.Usagef("paper: -out: must not be empty")
	case !given && !o.quick:
		o.out = defaultOutDir()
	}
	return o, nil
}

// jobs returns a job for each run, with the slowest first. Each job stores its result in p.
func (p *experiments) jobs() []job {
	all := slices.Concat(baselines, engineOrders)
	p.even, p.skewed = make([]reconcileResult, len(all)), make([]reconcileResult, len(engineOrders))
	p.controls = make([][]controlResult, len(p.control))
	p.spreadTimes = make([][]float64, len(p.spread))
	var jobs []job
	add := func(name string, run func(ctx context.Context) error) { jobs = append(jobs, job{name, run}) }
	for i := len(p.spread) - 1; i >= 0; i-- {
		add(fmt.Sprintf("spread among %d nodes", p.spread[i]), func(ctx context.Context) (err error) {
			p.spreadTimes[i], err = spreadTimes(ctx, p.spread[i], p.seeds, p.seed)
			return err
		})
	}
	for i, o := range all {
		add("reconcile "+o.name, func(ctx context.Context) (err error) {
			p.even[i], err = o.reconcile(ctx, o.name, p.reconcile, evenLoad, p.seed)
			return err
		})
	}
	for i, o := range engineOrders {
		add("reconcile "+o.name+", skewed", func(ctx context.Context) (err error) {
			p.skewed[i], err = o.reconcile(ctx, o.name, p.reconcile, zipfLoad, p.seed)
			return err
		})
	}
	for i, size := range p.control {
		p.controls[i] = make([]controlResult, len(controllers))
		for j, c := range controllers {
			add(fmt.Sprintf("control %s, N=%d", c.name, size.nodes), func(ctx context.Context) (err error) {
				p.controls[i][j], err = runControl(ctx, c.name, size, p.seed, c.partners, c.make, func(int) float64 { return greedyRate })
				return err
			})
		}
	}
	large := p.control[len(p.control)-1]
	add("control with modest writers", func(ctx context.Context) (err error) {
		p.modest, err = runControl(ctx, "quota", large, p.seed, scheduledPartners, controllers[quotaIndex].make, func(i int) float64 { return desiredRate(large, i) })
		return err
	})
	return jobs
}

func (p *experiments) figures() []figure {
	return slices.Concat(p.reconcileFigures(), p.controlFigures(), []figure{p.spreadFigure()})
}

// printResults prints all tables, followed by the targets if they were requested.
func (p *experiments) printResults(w io.Writer) {
	fmt.Fprintf(w, "seed %d\n\n", p.seed)
	fmt.Fprintf(w, "%s\n", definitions)
	targets := slices.Concat(p.printReconcile(w), p.printSkewed(w), p.printControl(w), p.printModest(w), p.printSpread(w))
	if !p.targets {
		return
	}
	if p.quick {
		fmt.Fprintln(w, "-quick: the cluster is too small for most targets; the following apply at any size")
	}
	report.PrintTargets(w, targets)
}

// defaultOutDir returns bench/figures in the repository root, and the current directory elsewhere.
func defaultOutDir() string {
	if info, err := os.Stat("bench"); err == nil && info.IsDir() {
		return "bench/figures"
	}
	return "."
}

// ensureWritable creates a directory if needed and checks that it is writable, so that a long run
// does not fail at its end.
func ensureWritable(dir string) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".bench-*")
	if err != nil {
		return err
	}
	f.Close()
	return os.Remove(f.Name())
}

// A job is one independent run of an experiment.
type job struct {
	name string
	run  func(ctx context.Context) error
}

// runJobs starts jobs in order, one per processor at a time, and prints a progress line as each
// finishes. It waits for all started jobs, and returns the first error or the cause of ctx's
// cancellation.
func runJobs(ctx context.Context, jobs []job, progress io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	next := make(chan job, len(jobs))
	for _, j := range jobs {
		next <- j
	}
	close(next)
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex // guards done and progress
		done int
	)
	begin := time.Now()
	for range min(runtime.GOMAXPROCS(0), len(jobs)) {
		wg.Go(func() {
			for j := range next {
				if ctx.Err() != nil {
					return
				}
				if err := j.run(ctx); err != nil {
					cancel(fmt.Errorf("%s: %w", j.name, err))
					return
				}
				mu.Lock()
				done++
				fmt.Fprintf(progress, "%6.1fs  %d of %d  %s\n", time.Since(begin).Seconds(), done, len(jobs), j.name)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}
