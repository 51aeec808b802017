// Package groups implements bench groups, which measures the cost of groups on real sockets.
//
// The command runs three nodes with mutual TLS, which are members of every group. Idle costs are
// measured with 1,000 groups in memory or 100 on disk, each with one key. Memory and files are per
// group and node. CPU time and traffic are per node, and include the parent node. Idle groups slow
// down to one round in 30 s, so keep -settle above that, and -duration a multiple of it.
//
// It also times writes to the parent while one node fetches 64 MB in 8 groups. The connections
// share 100 Mbit/s fairly; a router with one long queue would add delay.
package groups

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

const help = `groups measures the cost of groups, on three nodes that are members of all of them.

usage: bench groups [flags]

The cases idle and stored measure idle groups, in memory and on disk. The case catchup
measures the parent's writes while groups catch up over a path of 100 Mbit/s.

`

type options struct {
	cases            []string
	idle, stored     int // numbers of groups
	settle, duration time.Duration
	megabytes        float64
	cpuProfile       string
	memProfile       string
	progress         io.Writer
	targets          bool
}

var allCases = []string{"idle", "stored", "catchup"}

func parse(args []string, stdout io.Writer) (o options, err error) {
	fs := flag.NewFlagSet("groups", flag.ContinueOnError)
	cases := fs.String("cases", strings.Join(allCases, ","), "comma-separated `list` of the cases to run")
	fs.IntVar(&o.idle, "n", 1000, "number of groups in memory")
	fs.IntVar(&o.stored, "stored", 100, "number of stored groups")
	fs.DurationVar(&o.settle, "settle", 35*time.Second, "time for which groups are idle before they are measured")
	fs.DurationVar(&o.duration, "duration", 30*time.Second, "time for which idle groups are measured")
	fs.Float64Var(&o.megabytes, "mb", 64, "megabytes that the groups fetch in catchup, in all")
	fs.StringVar(&o.cpuProfile, "cpuprofile", "", "write a CPU profile of the last idle groups to this `file`")
	fs.StringVar(&o.memProfile, "memprofile", "", "write a heap profile of the last idle groups to this `file`")
	quick := fs.Bool("quick", false, "use small and short defaults, with which groups do not become idle")
	cli.TargetsFlag(fs, &o.targets)
	if err := cli.Parse(fs, args, help, stdout); err != nil {
		return o, err
	}
	if *quick {
		o.idle = 10
		o.stored = 2
		o.settle = 0
		o.duration = 200 * time.Millisecond
		o.megabytes = 1
		_ = fs.Parse(args) // explicit flags win; it has succeeded before
	}
	o.cases = strings.Split(*cases, ",")
	switch {
	case slices.ContainsFunc(o.cases, func(c string) bool { return !slices.Contains(allCases, c) }):
		return o, cli.Usagef("groups: -cases %q, want some of %s", *cases, strings.Join(allCases, ","))
	case min(o.idle, o.stored) < 1 || max(o.idle, o.stored) > maxGroups:
		return o, cli.Usagef("groups: -n %d and -stored %d, want 1 to %d", o.idle, o.stored, maxGroups)
	case o.settle < 0:
		return o, cli.Usagef("groups: -settle %v is negative", o.settle)
	case o.duration <= 0:
		return o, cli.Usagef("groups: -duration %v, want more than 0", o.duration)
	case math.IsNaN(o.megabytes) || o.megabytes < 0.1 || o.megabytes > 500:
		return o, cli.Usagef("groups: -mb %g, want 0.1 to 500", o.megabytes)
	}
	return o, nil
}

// Run runs the groups subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parse(args, stdout)
	if err != nil {
		return err
	}
	o.progress = stderr
	var targets []report.Target
	for _, name := range o.cases {
		var r interface {
			table() *report.Table
			targets() []report.Target
		}
		switch name {
		case "idle":
			r, err = o.measureIdle(ctx, o.idle, false)
		case "stored":
			r, err = o.measureIdle(ctx, o.stored, true)
		case "catchup":
			r, err = o.measureCatchup(ctx)
		}
		if err != nil {
			return fmt.Errorf("groups: %s: %w", name, err)
		}
		r.table().Print(stdout)
		targets = append(targets, r.targets()...)
	}
	if o.targets {
		report.PrintTargets(stdout, targets)
	}
	return nil
}
