// Command cluster demonstrates replication and recovery. It starts several nodes on real sockets in
// one process and writes the lines of a file to them. Halfway through, one node crashes, and it
// later restarts empty. At the end, cluster checks that all nodes hold the same data.
//
//	go run ./examples/cluster                       # about ten seconds
//	go run ./examples/cluster -chaos                # add packet loss and a partition that heals
//	go run ./examples/cluster -for 60s -rate 500    # rewrite the file repeatedly with new values
//
// On a terminal it draws a table that shows each node's keys, missing writes, traffic, and
// staleness. Otherwise it prints one line per node every second.
//
// Each input line becomes one write. The key is the first two fields joined by a space, and the
// value is the rest of the line. All writes to a key go to the same node, or to a substitute while
// that node is down. The last write is therefore known, and every node must end up with it. A
// successful run ends with a line like this:
//
//	converged: 5 nodes, 137 keys, 1 ms after the last write
//
// The exit status is 0 if the nodes converged, 1 if they did not, 2 for invalid flags, and 130 if
// the run was interrupted.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/cmdline"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/terminal"
)

// maxNodes is the largest value of -n.
const maxNodes = 100

// The defaults of -for.
const (
	defaultDuration = 10 * time.Second
	chaosDuration   = 20 * time.Second
)

const help = `cluster runs several nodes in one process, writes a file to them, and checks that they converge.

usage: cluster [flags]

On a terminal it draws a live table of the nodes, in color unless NO_COLOR is set.
Otherwise it prints one line per node every second.

With -chaos, some outgoing packets and connections are dropped at random. A partition
then drops all traffic between two sides, including membership traffic, so each side
marks the other as failed until the network heals. The "seen" column is the number of
members that a node considers alive.

At the end, every node must hold the last value written to each key. All writes to a
key go to the same node, or to a substitute while that node is down.

`

// options holds the validated flags.
type options struct {
	nodes    int
	input    string
	duration time.Duration // of the writing; ignored if only -rate is set
	rate     float64       // writes per second; 0 spreads the input over the duration
	cycle    bool          // repeat the input until the duration has passed
	chaos    bool
}

func main() {
	// The first signal stops the run; a second one ends the process at once.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	os.Exit(run(ctx, os.Args[1:], terminal.Detect(os.Stdout), os.Stderr))
}

// run runs the program and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, err := parseFlags(args, stdout, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	var lines []entry
	if err == nil {
		lines, err = readInput(o.input)
	}
	if err != nil {
		fmt.Fprintf(stderr, "cluster: %v\n", err)
		return 2
	}
	var network *faults
	if o.chaos {
		network = newFaults()
	}
	f, err := startFleet(ctx, o.nodes, network)
	if err == nil {
		err = cmp.Or(newDemo(f, newPlan(lines, o), network, stdout).run(ctx), f.close())
	}
	switch {
	case err == nil:
		return 0
	case ctx.Err() != nil:
		fmt.Fprintln(stderr, "cluster: interrupted")
		return 130
	default:
		fmt.Fprintf(stderr, "cluster: %v\n", err)
		return 1
	}
}

// parseFlags parses the command line. It prints help to stdout and warnings to stderr.
func parseFlags(args []string, stdout, stderr io.Writer) (options, error) {
	var o options
	fs := flag.NewFlagSet("cluster", flag.ContinueOnError)
	fs.IntVar(&o.nodes, "n", 5, "number of `nodes`")
	fs.StringVar(&o.input, "input", "", "`file` whose lines are written (default: the nearest go.sum in this directory or a parent)")
	fs.Func("for", "`duration` for which to keep writing, such as 30s or 2d (default 10s, or 20s with -chaos)", func(text string) (err error) {
		o.duration, err = cmdline.ParseDuration(text)
		return err
	})
	fs.Float64Var(&o.rate, "rate", 0, "`writes` per second; the input is written once, or repeatedly with new values if -for or -chaos is set")
	fs.BoolVar(&o.chaos, "chaos", false, "drop packets, and partition the network for a third of the run")
	err := cmdline.Parse(fs, args, help, stdout)
	set := make(map[string]bool)
	fs.Visit(func(f *flag.Flag) { set[f.Name] = true })
	switch {
	case err != nil:
		return o, err
	case o.nodes < 2 || o.nodes > maxNodes:
		return o, fmt.Errorf("-n: %d nodes, want 2 to %d", o.nodes, maxNodes)
	case set["for"] && o.duration == 0, o.duration < 0:
		return o, fmt.Errorf("-for: %v, want more than 0", o.duration)
	case o.rate != 0 && !(o.rate >= 0.01 && o.rate <= 1e6):
		return o, fmt.Errorf("-rate: %v, want 0.01 to 1,000,000 writes per second", o.rate)
	}
	cmdline.Warn(fs, args, stderr)
	o.cycle = o.rate > 0 && (set["for"] || o.chaos)
	if o.duration == 0 {
		o.duration = defaultDuration
		if o.chaos {
			o.duration = chaosDuration
		}
	}
	if o.input == "" {
		o.input, err = findInParents("go.sum")
	}
	return o, err
}
