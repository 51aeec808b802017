// Package shapes implements the shapes subcommand, which measures whether the cost of replicating
// data depends on how the data was written.
package shapes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
)

const help = `shapes writes the same amount of data in many shapes, such as large edits, many spaces, or
other data types. It prints the CPU time per item of six paths: writing with a live peer, joining,
a stream, a resync, a backup, and a restart. It marks a cost above twice that of plain keys.

usage: bench shapes [flags]

With -processes, it instead loads -n keys into one process with a store, and measures a second
process that joins and restarts. Each process needs about 500 bytes of memory per key.
Both kinds of run fail unless the data arrives.

`

const (
	minItems, maxItems = 1000, 100_000_000

	// markAbove is the ratio to the cost of plain keys above which a cost is marked.
	markAbove = 2
	// plainEvery is the number of other trials after which plain keys are measured again.
	plainEvery = 6
	// fixedTrials is the number of trials that measure the fixed costs, and fixedItems their size.
	fixedTrials, fixedItems = 3, 10
)

// options holds the flags of the comparison.
type options struct {
	items, runs int
	shapes      []string
	profiles    string
	dir         string // for stores
	progress    io.Writer
}

// Run runs the shapes subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	o := options{progress: stderr}
	fs := flag.NewFlagSet("shapes", flag.ContinueOnError)
	fs.IntVar(&o.items, "n", 50_000, "number of items, each of 120 bytes")
	fs.IntVar(&o.runs, "runs", 1, "number of times to measure each shape")
	fs.StringVar(&o.profiles, "profiles", "", "write a CPU profile of each shape and path to this `directory`")
	pattern := fs.String("run", "", "measure only plain keys and the shapes that match this `regexp`")
	processes := fs.Bool("processes", false, "measure a join and a restart in separate processes, instead of the shapes")
	if err := cli.Parse(fs, args, help, stdout); err != nil {
		return err
	}

	hasShapeFlags := cli.Given(fs, "run") || cli.Given(fs, "runs") || cli.Given(fs, "profiles")
	switch {
	case o.items < minItems || o.items > maxItems:
		return cli.Usagef("shapes: -n is %d, want %d to %d", o.items, minItems, maxItems)
	case o.runs < 1:
		return cli.Usagef("shapes: -runs is %d, want at least 1", o.runs)
	case *processes && hasShapeFlags:
		return cli.Usagef("shapes: -processes cannot be combined with -run, -runs, or -profiles")
	}
	if o.shapes, err = selectShapes(*pattern); err != nil {
		return cli.Usagef("shapes: -run: %w", err)
	}
	if o.profiles != "" {
		if err := os.MkdirAll(o.profiles, 0o750); err != nil {
			return cli.Usagef("shapes: -profiles: %w", err)
		}
	}

	if o.dir, err = os.MkdirTemp("", "bench-shapes-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()

	if *processes {
		return runLarge(ctx, o.items, o.dir, stdout, stderr)
	}
	results, err := o.compare(ctx)
	if err != nil {
		return err
	}
	results.print(stdout, o.items, o.shapes)
	return nil
}

// selectShapes returns the names of the shapes that match the pattern, other than plain keys.
func selectShapes(pattern string) ([]string, error) {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}

	var all, selected []string
	for _, s := range shapes {
		all = append(all, s.name)
		if re.MatchString(s.name) {
			selected = append(selected, s.name)
		}
	}
	if len(selected) == 0 && !re.MatchString(plain.name) {
		return nil, fmt.Errorf("%q matches none of %s", pattern, strings.Join(all, ", "))
	}
	return selected, nil
}

// compare measures the shapes. Because every ratio depends on plain keys, and a machine's speed
// varies, it measures those first, last, and in between.
func (o options) compare(ctx context.Context) (results, error) {
	schedule := []string{plain.name}
	for some := range slices.Chunk(slices.Repeat(o.shapes, o.runs), plainEvery) {
		schedule = append(schedule, some...)
		schedule = append(schedule, plain.name)
	}

	all := results{trials: map[string][]costs{}}
	fmt.Fprintln(o.progress, "shapes: fixed costs")
	for range fixedTrials {
		c, err := o.measure(ctx, plain.name, fixedItems)
		if err != nil {
			return all, fmt.Errorf("shapes: fixed costs: %w", err)
		}
		all.fixed = append(all.fixed, c)
	}

	for i, name := range schedule {
		fmt.Fprintf(o.progress, "shapes: %s (%d of %d)\n", name, i+1, len(schedule))
		c, err := o.measure(ctx, name, o.items)
		if err != nil {
			return all, fmt.Errorf("shapes: %s: %w", name, err)
		}
		all.trials[name] = append(all.trials[name], c)
	}
	return all, nil
}

// measure runs a trial in a new process, so that its garbage collection does not depend on earlier
// ones.
func (o options) measure(ctx context.Context, name string, items int) (c costs, err error) {
	dir, err := os.MkdirTemp(o.dir, "")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	w, err := startWorker(ctx)
	if err != nil {
		return nil, err
	}
	err = w.call(request{Trial: &trialConfig{Shape: name, Items: items, Dir: dir, Profiles: o.profiles}}, &c)
	return c, errors.Join(err, w.close())
}
