// Package wan implements the reconcile subcommand, which measures the return of a node that was
// away, over a modeled wide-area path.
//
// Each measurement runs real nodes in a world of its own (world.go): an in-memory network and a
// virtual clock.
package wan

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const reconcileHelp = `reconcile measures what it costs to bring a node up to date that already has most of the data.
Three nodes share -n keys. One is away while the others change some, and then returns:

  partition  It was cut off for about a minute.
  restart    It was stopped for about a minute, and has its state on disk.
  long       It was cut off and retired, so the tombstones of deletes are gone, as after 30 days.

Each combination of -kinds, -diffs, and -absences runs in a new cluster, and every key is verified.
The default run takes about a minute.

` + reconcileCaveat + `

usage: bench reconcile [flags]

`

const reconcileCaveat = `The time to converge, and so differences/s, is virtual: it includes the network and the timers, but
no processor time. CPU time is real, and excludes loading a store. Costs are those of all nodes.
The lower bound is the size of the changed keys and values. The absence "new" is a full fetch.
memberlist's push/pull sends whatever its delegate gives it, here the whole state of both nodes.
It runs on loopback sockets. A dash means that the state exceeds its limit of 20 MiB.`

const maxSharedKeys = 10_000_000

// reconcileOptions holds the validated flags.
type reconcileOptions struct {
	keys     int
	sizes    []int // ascending
	kinds    []string
	absences []string
	path     path
	seed     int64
	chart    string // file name, or empty
	json     bool
}

func parseReconcileFlags(args []string, stdout io.Writer) (o reconcileOptions, err error) {
	fs := flag.NewFlagSet("reconcile", flag.ContinueOnError)
	fs.IntVar(&o.keys, "n", 100_000, "number of shared `keys`, up to 10 million; a run needs about 1.2 KB of memory per key")
	sizes := fs.String("diffs", "", "comma-separated `numbers` of changed keys, up to -n (default 10, 100, and so on, and half of -n)")
	kinds := fs.String("kinds", "mixed,deletes", "comma-separated `kinds` of change: inserts, overwrites, deletes, or mixed, which has a third of each")
	absences := fs.String("absences", strings.Join(allAbsences, ","), "comma-separated `kinds` of absence")
	rtt := fs.String("rtt", "2ms", "round-trip `time` between the returning node and the others, from 2ms to 10s; above 5s, exchanges time out, and only small runs finish")
	rate := fs.String("bandwidth", "1Gbit", "`rate` of the returning node's line, in kbit, Mbit, or Gbit per second")
	fs.Int64Var(&o.seed, "seed", 1, "`seed` for the changed keys, the moment of the return, and the nodes' random choices")
	fs.StringVar(&o.chart, "chart", "", "draw the bytes against the size of the difference in this SVG `file`")
	quick := fs.Bool("quick", false, "run a small version: a default of -n 2000")
	fs.BoolVar(&o.json, "json", false, "print one JSON object per result instead of a table")
	if err := cli.Parse(fs, args, reconcileHelp, stdout); err != nil {
		return o, err
	}

	if *quick && !cli.Given(fs, "n") {
		o.keys = 2000
	}
	if o.keys < 1 || o.keys > maxSharedKeys {
		return o, cli.Usagef("reconcile: -n: %d, want 1 to %d", o.keys, maxSharedKeys)
	}
	if o.sizes, err = parseSizes(*sizes, o.keys); err != nil {
		return o, cli.Usagef("reconcile: -diffs: %w", err)
	}
	if o.chart != "" && (len(o.sizes) < 2 || o.sizes[0] == 0) {
		return o, cli.Usagef("reconcile: -chart needs at least two numbers in -diffs, all above 0")
	}
	if o.kinds, err = parseNames(*kinds, allKinds); err != nil {
		return o, cli.Usagef("reconcile: -kinds: %w", err)
	}
	if o.absences, err = parseNames(*absences, allAbsences); err != nil {
		return o, cli.Usagef("reconcile: -absences: %w", err)
	}

	if o.path.rtt, err = parseRTT(*rtt); err != nil {
		return o, cli.Usagef("reconcile: -rtt: %w", err)
	}
	if o.path.rate, err = parseRate(*rate); err != nil {
		return o, cli.Usagef("reconcile: -bandwidth: %w", err)
	}
	return o, nil
}

// parseNames parses a comma-separated list of known names, and drops repetitions.
func parseNames(list string, known []string) (names []string, err error) {
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("%q, want a comma-separated list of %s", name, strings.Join(known, ", "))
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// parseSizes parses and sorts the sizes of differences. An empty list selects the default.
func parseSizes(list string, keys int) (sizes []int, err error) {
	if list == "" {
		half := (keys + 1) / 2
		for size := 10; size < half; size *= 10 {
			sizes = append(sizes, size)
		}
		return append(sizes, half), nil
	}

	for text := range strings.SplitSeq(list, ",") {
		size, err := strconv.Atoi(text)
		isPlain := err == nil && strconv.Itoa(size) == text // rejects the second half of "1,000"
		if !isPlain || size < 0 || size > keys {
			return nil, fmt.Errorf("%q, want a comma-separated list of numbers from 0 to -n, which is %d", text, keys)
		}
		sizes = append(sizes, size)
	}
	slices.Sort(sizes)
	return slices.Compact(sizes), nil
}

// RunReconcile runs the reconcile subcommand.
func RunReconcile(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseReconcileFlags(args, stdout)
	if err != nil {
		return err
	}

	var results []reconcileResult
	for _, kind := range o.kinds {
		for _, size := range o.sizes {
			rows, err := o.measure(ctx, o.keys, size, kind, o.absences, stderr)
			if err != nil {
				return err
			}
			results = append(results, rows...)
		}
	}
	fetch, err := o.measure(ctx, 0, o.keys, inserts, []string{neverJoined}, stderr)
	if err != nil {
		return err
	}

	err = o.print(stdout, slices.Concat(results, fetch))
	if err != nil || o.chart == "" {
		return err
	}
	return os.WriteFile(o.chart, o.drawChart(results), 0o644)
}

// print prints the results as a table, or as one line of JSON each.
func (o reconcileOptions) print(w io.Writer, results []reconcileResult) error {
	if o.json {
		for _, r := range results {
			if err := json.NewEncoder(w).Encode(r); err != nil {
				return err
			}
		}
		return nil
	}

	t := o.table()
	for _, r := range results {
		t.Add(r.row()...)
	}
	t.Print(w)
	return nil
}

// measure reconciles one difference with memberlist, and then after each kind of absence.
func (o reconcileOptions) measure(
	ctx context.Context, shared, size int, kind string, absences []string, stderr io.Writer,
) (results []reconcileResult, err error) {
	title := fmt.Sprintf("reconcile: %s %s", report.Fixed(size, 0), kind)
	d := newDifference(shared, size, kind, o.seed)
	r := reconcileResult{
		Keys: shared, Kind: kind, Differences: size, Path: o.path.String(), LowerBound: d.lowerBound(),
		PushPullBytes: report.Missing, PushPullCPU: report.Missing,
	}

	pushPull, err := d.pushPull(ctx)
	if err == nil {
		r.PushPullBytes = report.Number(pushPull.Bytes)
		r.PushPullCPU = report.Number(pushPull.CPUSeconds)
	} else if !errors.Is(err, cluster.ErrStateTooLarge) {
		return nil, fmt.Errorf("%s, memberlist: %w", title, err)
	}

	for _, absence := range absences {
		fmt.Fprintf(stderr, "%s, %s\n", title, absence)
		cost, err := measureAbsence(ctx, absence, o.path, d, o.seed)
		if err != nil {
			return nil, fmt.Errorf("%s, %s: %w", title, absence, err)
		}

		r.Absence = absence
		r.Bytes = report.Number(cost.bytes)
		r.CPU = report.Number(cost.cpuSeconds)
		r.Seconds = report.Number(cost.took.Seconds())
		r.Rate = report.Number(size) / r.Seconds
		r.CPURate = report.Number(size) / r.CPU
		results = append(results, r)
	}
	return results, nil
}

// A reconcileResult is the cost of one difference after one kind of absence.
type reconcileResult struct {
	Keys          int           `json:"shared_keys"`
	Kind          string        `json:"kind"`
	Differences   int           `json:"differences"`
	Absence       string        `json:"absence"`
	Path          string        `json:"path"`
	LowerBound    int           `json:"lower_bound_bytes"`
	Bytes         report.Number `json:"bytes"`
	Seconds       report.Number `json:"virtual_seconds"`
	Rate          report.Number `json:"differences_per_virtual_second"`
	CPU           report.Number `json:"cpu_seconds"`
	CPURate       report.Number `json:"differences_per_cpu_second"`
	PushPullBytes report.Number `json:"memberlist_bytes"`
	PushPullCPU   report.Number `json:"memberlist_cpu_seconds"`
}

// setup describes what all results have in common.
func (o reconcileOptions) setup() string {
	return fmt.Sprintf("One of three nodes returns. They share %s keys, each %d bytes with its value.",
		report.Fixed(o.keys, 0), cluster.KeySize+cluster.ValueSize)
}

func (o reconcileOptions) table() report.Table {
	return report.Table{
		Title: fmt.Sprintf("%s The path is %v.", o.setup(), o.path),
		Header: []string{
			"kind", "absence", "diffs", "lower\nbound (KB)", "sent\n(KB)", "bytes\nper diff", "virtual\ntime (ms)", "diffs per\nvirtual s",
			"CPU\n(ms)", "diffs per\nCPU s", "memberlist\nsent (KB)", "memberlist\nCPU (ms)",
		},
		Notes:       []string{reconcileCaveat},
		TextColumns: 1,
	}
}

func (r reconcileResult) row() []string {
	return []string{
		r.Kind, r.Absence, report.Fixed(r.Differences, 0), report.Fixed(float64(r.LowerBound)/1000, 1),
		report.Fixed(r.Bytes/1000, 1), report.Fixed(r.Bytes/report.Number(r.Differences), 0),
		report.Fixed(1000*r.Seconds, 0), report.Fixed(r.Rate, 0),
		report.Fixed(1000*r.CPU, 0), report.Fixed(r.CPURate, 0),
		report.Fixed(r.PushPullBytes/1000, 0), report.Fixed(1000*r.PushPullCPU, 0),
	}
}
