// Command bench measures the library, both in the simulator and on real sockets.
//
//	go run ./bench paper                 # the paper's experiments, in the simulator
//	go run ./bench paper -quick          # a small version, without figures
//	go run ./bench throttle              # flow control on real sockets
//	go run ./bench catchup -runs 5       # time for a new node to fetch 100,000 keys
//	go run ./bench latency -rate 16000   # time until a write is visible on all 8 nodes
//	go run ./bench maxrate               # highest write rate that 8 nodes sustain
//	go run ./bench store                 # writes with the state on disk
//	go run ./bench confirm               # latency of confirmed writes
//	go run ./bench idle                  # cost of an idle cluster
//	go run ./bench scale                 # cost per node in a large cluster
//	go run ./bench wan                   # modeled wide-area paths, compared with plain TCP
//	go run ./bench limit                 # upper bounds for this machine
//	go run ./bench paper -h              # the flags of a subcommand
//
// Tables go to standard output and progress to standard error. Run benchmarks on an otherwise idle
// machine. The [README] describes what each subcommand measures and how, and [RESULTS] has the
// measurements.
//
// The exit status is 0 if the run completes, even if it misses a target. It is 1 if the run fails, 2
// for an invalid command line, and 130 if it is interrupted.
//
// [README]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/bench/README.md
// [RESULTS]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/bench/RESULTS.md
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/compare"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/paper"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/scale"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/store"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/throttle"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/wan"
)

// A command is a subcommand. run returns flag.ErrHelp after printing help, and a [cli.UsageError]
// for an invalid command line.
type command struct {
	name, summary string
	run           func(ctx context.Context, args []string, stdout, stderr io.Writer) error
}

// commands lists the subcommands in the order in which the help shows them.
var commands = []command{
	{"paper", "the paper's experiments in the simulator, compared with the published results", paper.Run},
	{"throttle", "flow control on real sockets, with every node writing as fast as allowed", throttle.Run},
	{"limit", "upper bounds for this machine: codec, loopback TCP, map, engine", compare.Limit.Run},
	{"catchup", "time for a new node to fetch all data, compared with memberlist", compare.Catchup.Run},
	{"latency", "time until a write is visible on all nodes, compared with memberlist", compare.Latency.Run},
	{"maxrate", "highest write rate that a cluster sustains, compared with memberlist", compare.MaxRate.Run},
	{"store", "cost of keeping the state on disk, compared with bbolt", store.Run},
	{"confirm", "time until other nodes confirm a write", store.RunConfirm},
	{"idle", "cost of an idle cluster, compared with memberlist", compare.Idle.Run},
	{"scale", "cost per node in a large cluster, simulated and real", scale.Run},
	{"wan", "catch-up, writes, and zones on modeled wide-area paths, compared with plain TCP", wan.Run},
}

func main() {
	// The first signal stops the run; a second one ends the process at once.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs bench and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	err := dispatch(ctx, args, stdout, stderr)
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		return 0
	case errors.As(err, new(cli.UsageError)):
		fmt.Fprintf(stderr, "bench: %v\n", err)
		return 2
	case ctx.Err() != nil:
		fmt.Fprintln(stderr, "bench: interrupted")
		return 130
	default:
		fmt.Fprintf(stderr, "bench: %v\n", err)
		return 1
	}
}

// dispatch calls the subcommand that the first argument names.
func dispatch(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	var names []string
	for _, c := range commands {
		names = append(names, c.name)
	}
	if len(args) == 0 {
		return cli.Usagef("missing subcommand: want one of %s (see bench -h)", strings.Join(names, ", "))
	}
	switch args[0] {
	case "-h", "-help", "--help", "help":
		io.WriteString(stdout, overview())
		return flag.ErrHelp
	}
	for _, c := range commands {
		if c.name == args[0] {
			return c.run(ctx, args[1:], stdout, stderr)
		}
	}
	return cli.Usagef("unknown subcommand %q: want one of %s", args[0], strings.Join(names, ", "))
}

// overview returns the top-level help.
func overview() string {
	var b strings.Builder
	b.WriteString("bench measures the library, in the simulator and on real sockets.\n\nusage: bench subcommand [flags]\n\n")
	for _, c := range commands {
		fmt.Fprintf(&b, "  %-10s %s\n", c.name, c.summary)
	}
	b.WriteString("\nRun bench subcommand -h to list a subcommand's flags.\n")
	return b.String()
}
