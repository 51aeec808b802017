package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"slices"
)

const paperHelp = `paper runs the paper's experiments on the real engine in the simulator, in virtual time.

usage: bench paper [flags]

It prints the published results next to the measured ones, and reports whether each target
is met. It writes each figure as SVG, PNG, and CSV; the same seed produces the same CSV.
A full run takes a few minutes on two cores.

`

// paperOptions are the command line, checked.
type paperOptions struct {
	out   string // empty: no figures
	seed  int64
	quick bool
}

// sizes is how large the experiments are.
type sizes struct {
	reconcile clusterSize
	control   []clusterSize
	spread    []int // numbers of nodes
	seeds     int   // runs for each of them
}

var (
	fullSizes = sizes{
		reconcile: clusterSize{nodes: 128, keys: 64, budget: 100},
		control:   []clusterSize{{nodes: 64, keys: 64, budget: 100}, {nodes: 128, keys: 64, budget: 100}},
		spread:    []int{10, 30, 100, 300, 1000, 3000, 10_000},
		seeds:     15,
	}
	// quickSizes has the load per budget of fullScale.
	quickSizes = sizes{
		reconcile: clusterSize{nodes: 24, keys: 64, budget: 18},
		control:   []clusterSize{{nodes: 12, keys: 64, budget: 18}, {nodes: 24, keys: 64, budget: 18}},
		spread:    []int{10, 30, 100},
		seeds:     5,
	}
)

// experiments is all that the experiments showed.
type experiments struct {
	paperOptions
	sizes
	even, skewed []reconcileResult // by order, as in orders
	controls     [][]controlResult // by scale, by controller
	modest       controlResult
	spreadTimes  [][]float64 // of the spread, in seconds, by number of nodes
}

// runPaper is the subcommand.
func runPaper(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parsePaper(args, stdout)
	if err != nil {
		return err
	}
	if o.out != "" {
		if err := ensureWritable(o.out); err != nil {
			return usagef("paper: -out: %w", err)
		}
	}
	p := &experiments{paperOptions: o, sizes: fullSizes}
	if o.quick {
		p.sizes = quickSizes
	}
	return p.run(ctx, stdout, stderr)
}

// run does everything, draws the figures and prints the tables.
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

// parsePaper reads the command line; help goes to stdout.
func parsePaper(args []string, stdout io.Writer) (paperOptions, error) {
	var o paperOptions
	fs := flag.NewFlagSet("paper", flag.ContinueOnError)
	fs.StringVar(&o.out, "out", "", "`directory` for figures, created if needed (default: bench/figures in the repository root, otherwise the current directory; with -quick, no figures)")
	fs.Int64Var(&o.seed, "seed", 1, "random seed")
	fs.BoolVar(&o.quick, "quick", false, "run a small version with fewer nodes and the same load; its results are not comparable with the paper's")
	if err := parse(fs, args, paperHelp, stdout); err != nil {
		return o, err
	}
	given := false
	fs.Visit(func(f *flag.Flag) { given = given || f.Name == "out" })
	switch {
	case given && o.out == "":
		return o, usagef("paper: -out: must not be empty")
	case !given && !o.quick:
		o.out = defaultOutDir()
	}
	return o, nil
}

// jobs are all runs, those that take longest first.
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
	for i, sc := range p.control {
		p.controls[i] = make([]controlResult, len(controllers))
		for j, c := range controllers {
			add(fmt.Sprintf("control %s, N=%d", c.name, sc.nodes), func(ctx context.Context) (err error) {
				p.controls[i][j], err = runControl(ctx, c.name, sc, p.seed, c.partners, c.make, func(int) float64 { return greedyRate })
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

// figures are all figures.
func (p *experiments) figures() []figure {
	all := p.reconcileFigures()
	all = append(all, p.controlFigures()...)
	return append(all, p.spreadFigure())
}

// printResults prints all tables, and what became of the targets.
func (p *experiments) printResults(w io.Writer) {
	fmt.Fprintf(w, "seed %d\n\n", p.seed)
	var targets []target
	for _, part := range []func(io.Writer) []target{p.printReconcile, p.printSkewed, p.printControl, p.printModest, p.printSpread} {
		targets = append(targets, part(w)...)
	}
	if p.quick {
		fmt.Fprintln(w, "-quick: the cluster is too small for most targets; the following apply at any size")
	}
	report(w, targets)
}
