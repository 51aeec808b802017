// Command cluster demonstrates replication and recovery. It starts several nodes on real sockets in
// one process, and writes to a map that they share. Halfway through, one node crashes, and it later
// restarts empty. At the end, every node must hold the last value that was written to each key.
//
//	go run ./examples/cluster                       # about ten seconds
//	go run ./examples/cluster -chaos                # add packet loss and a partition that heals
//	go run ./examples/cluster -for 60s -rate 500    # rewrite the keys repeatedly with new values
//
// A successful run ends with a line like this:
//
//	converged: 5 nodes, 137 keys, 1 ms after the last write
//
// The exit status is 0 if the nodes converged, 1 if they did not, 2 for invalid flags, and 130 if
// the run was interrupted.
//
// To read the program, start with member.go, which runs a node, and demo.go, which has the script.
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

const help = `cluster runs several nodes in one process, writes to them, and checks that they converge.

usage: cluster [flags]

On a terminal it draws a live table of the nodes, in color unless NO_COLOR is set.
Otherwise it prints one line per node every second.
A run takes longer than -for if the nodes cannot keep up with -rate.

`

// The limits of -n and -rate.
const (
	maxNodes = 100
	maxRate  = 10_000
)

// options holds the validated flags.
type options struct {
	nodes    int
	writes   int
	interval time.Duration // between writes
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
	if err != nil {
		fmt.Fprintf(stderr, "cluster: %v\n", err)
		return 2
	}

	d := newDemo(o, stdout)
	runErr := d.run(ctx)
	stopErr := d.stop()

	err = cmp.Or(runErr, stopErr)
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
	fs := flag.NewFlagSet("cluster", flag.ContinueOnError)
	nodes := fs.Int("n", 5, "number of `nodes`")
	rate := fs.Float64("rate", 0, "`writes` per second (default: each key is written once)")
	chaos := fs.Bool("chaos", false, "drop packets, and partition the network for a third of the run")
	var duration time.Duration
	fs.Func("for", "`duration` of the writes, such as 30s or 2d (default 10s, or 20s with -chaos)", func(text string) (err error) {
		duration, err = cmdline.ParseDuration(text)
		if err == nil && duration <= 0 {
			return errors.New("want more than 0")
		}
		return err
	})
	if err := cmdline.Parse(fs, args, help, stdout); err != nil {
		return options{}, err
	}

	if *nodes < 2 || *nodes > maxNodes {
		return options{}, fmt.Errorf("-n: got %d, want 2 to %d nodes", *nodes, maxNodes)
	}
	rateInRange := *rate >= 0 && *rate <= maxRate // false for NaN
	if !rateInRange {
		return options{}, fmt.Errorf("-rate: got %v, want 0 to %d writes per second", *rate, maxRate)
	}
	cmdline.Warn(fs, args, stderr)

	if *chaos {
		duration = cmp.Or(duration, 20*time.Second)
	} else {
		duration = cmp.Or(duration, 10*time.Second)
	}
	writes := numKeys
	if *rate > 0 {
		writes = max(1, int(*rate*duration.Seconds()))
	}
	return options{nodes: *nodes, writes: writes, interval: duration / time.Duration(writes), chaos: *chaos}, nil
}
