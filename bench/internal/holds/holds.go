// Package holds measures how long each call of the data types holds the node's locks.
//
// The command fills each data type with -size entries, calls each method, and reports the longest
// time for which one of the node's locks was held. That is the thread's processor time on Linux,
// and elapsed time elsewhere. Go's garbage collector is paused, unless you pass -gc.
package holds

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const about = `usage: bench holds [flags]

holds fills each data type on a real node, calls each of its methods, and reports the longest time
for which the node was locked during the call.

`

// maxHold is the target for every call, in milliseconds.
const maxHold = 5

// The range of -size.
const minSize, maxSize = 100, 10_000_000

type options struct {
	size    int
	pattern *regexp.Regexp
	gc      bool
	targets bool
}

// A row is the result of one case.
type row struct {
	name string
	result
}

// Run runs the holds subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	var o options
	fs := flag.NewFlagSet("holds", flag.ContinueOnError)
	fs.IntVar(&o.size, "size", 100_000, "number of entries in each data type, which must fit in memory")
	pattern := fs.String("run", "", "run only the cases whose names match this regular `expression`, such as '^Set\\.'")
	fs.BoolVar(&o.gc, "gc", false, "keep Go's garbage collector running during the calls, so that its work counts")
	profile := fs.String("cpuprofile", "", "write a CPU profile to this `file`")
	cli.TargetsFlag(fs, &o.targets)
	if err := cli.Parse(fs, args, about, stdout); err != nil {
		return err
	}
	if o.size < minSize || o.size > maxSize {
		return cli.Usagef("holds: -size is %d, must be between %d and %d", o.size, minSize, maxSize)
	}
	if o.pattern, err = regexp.Compile(*pattern); err != nil {
		return cli.Usagef("holds: -run: %w", err)
	}
	stop, err := cli.StartProfile(*profile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	var rows []row
	for _, s := range suites() {
		if !slices.ContainsFunc(s.allCases(), func(c testCase) bool { return o.pattern.MatchString(s.nameOf(c)) }) {
			continue
		}
		fmt.Fprintf(stderr, "holds: %s%s\n", s.subject, s.layout)
		measured, err := s.run(ctx, o)
		if err != nil {
			return err
		}
		rows = append(rows, measured...)
	}
	if len(rows) == 0 {
		return cli.Usagef("holds: -run: no case matches %q", *pattern)
	}
	printRows(stdout, o.size, rows)
	if o.targets {
		printTargets(stdout, rows)
	}
	return nil
}

// run measures the selected cases of s on a new node.
func (s *suite) run(ctx context.Context, o options) ([]row, error) {
	f, err := newFixture(ctx, s, o.size)
	if err != nil {
		return nil, err
	}
	defer f.close()
	var rows []row
	for i, c := range s.allCases() {
		name := s.nameOf(c)
		switch {
		case o.pattern.MatchString(name):
			var r result
			r, err = f.measure(c, o.gc)
			rows = append(rows, row{name, r})
		case i == 0: // the other cases need the entries
			err = c.run(f)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return rows, nil
}

// measure runs c and returns its longest holds.
func (f *fixture) measure(c testCase, gc bool) (result, error) {
	prepare := f.attach
	if c.detached {
		prepare = f.detach
	}
	if err := prepare(); err != nil {
		return result{}, err
	}
	if !gc {
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
	}
	m := &meter{now: threadTime}
	f.meter = m
	f.locks.ObserveLocks(m.observe(&m.order), m.observe(&m.write), m.observe(&m.read))
	err := c.run(f)
	f.locks.ObserveLocks(nil, nil, nil) // waits for any hold in progress
	return m.take(), err
}

func printRows(w io.Writer, size int, rows []row) {
	table := report.Table{
		Title:  fmt.Sprintf("Longest time for which a call locks the node, with %s entries, in %s", report.Fixed(size, 0), clockName),
		Header: []string{"case", "writes blocked (ms)", "reads also blocked (ms)"},
	}
	for _, r := range rows {
		table.Add(r.name, report.Fixed(report.Milliseconds(r.writes), 2), report.Fixed(report.Milliseconds(r.reads), 2))
	}
	table.Print(w)
}

func printTargets(w io.Writer, rows []row) {
	var tooLong []string
	longest := rows[0]
	for _, r := range rows {
		if report.Milliseconds(r.writes) > maxHold {
			tooLong = append(tooLong, r.name)
		}
		if r.writes > longest.writes {
			longest = r
		}
	}
	if len(tooLong) > 0 {
		fmt.Fprintf(w, "%d of %d cases exceed %v ms: %s\n", len(tooLong), len(rows), maxHold, strings.Join(tooLong, ", "))
	}
	report.PrintTargets(w, []report.Target{report.AtMost("longest hold, in "+longest.name, report.Milliseconds(longest.writes), maxHold, 2, " ms")})
}
