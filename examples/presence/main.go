// Command presence shows service discovery. It keeps a live list of the services in a cluster, with
// each one's role, load, and uptime, and names the least busy service for each role.
//
//	go run ./examples/presence                                # a whole cluster in one process
//	go run ./examples/presence -name a -role web
//	go run ./examples/presence -name b -role db -bind 127.0.0.1:7947 -join 127.0.0.1:7946
//
// Each node publishes its own entry, and no other node can change it. A node that fails is marked
// as gone as soon as the others detect the failure, and is listed again when it returns. The load
// figures are random.
//
// Without -name, presence starts -n nodes and shows the first node's view while the others leave,
// crash, and restart. On a terminal it draws a table. Otherwise it prints a line whenever a service
// joins or goes away.
//
// The exit status is 0 after SIGINT, SIGTERM, or the -for duration, 1 if a node fails, and 2 for
// invalid flags.
package main

import (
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
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const help = `presence shows a live list of the services in a cluster.

usage: presence [flags]

With -name, it runs one node of a cluster. Without -name, it runs several nodes in one
process, some of which leave, crash, and restart.

`

// maxNodes is the largest value of -n.
const maxNodes = 50

// options holds the validated flags.
type options struct {
	config   gossip.Config // has no Name if a whole cluster runs in this process
	role     string
	nodes    int
	duration time.Duration // 0 means until interrupted
}

func main() {
	// The first signal starts a graceful shutdown, and a second one ends the process immediately.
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
		fmt.Fprintf(stderr, "presence: %v\n", err)
		return 2
	}
	if o.duration > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.duration)
		defer cancel()
	}
	runMode := runNode
	if o.config.Name == "" {
		runMode = runCluster
	}
	err = runMode(ctx, o, newView(stdout))
	switch {
	case err == nil:
	case ctx.Err() == nil:
		fmt.Fprintf(stderr, "presence: %v\n", err)
		return 1
	case errors.Is(err, errLeave): // nothing is lost, because a node's entry ends with it
		fmt.Fprintf(stderr, "presence: warning: %v\n", err)
	}
	return 0
}

// parseFlags parses the command line. It prints help to stdout and warnings to stderr.
func parseFlags(args []string, stdout, stderr io.Writer) (options, error) {
	var o options
	fs := flag.NewFlagSet("presence", flag.ContinueOnError)
	fs.StringVar(&o.config.Name, "name", "", "stable node `name`, unique in the cluster (default: run a whole cluster in this process)")
	fs.StringVar(&o.role, "role", "web", "the `role` that this node announces; any word")
	fs.StringVar(&o.config.Bind, "bind", "127.0.0.1:7946", "`host:port` to listen on for gossip, over UDP and TCP; port 0 picks a free port")
	fs.Func("join", "comma-separated gossip `addresses` of nodes to join; may be repeated", func(list string) error {
		o.config.Join = append(o.config.Join, cmdline.SplitList(list)...)
		return nil
	})
	fs.IntVar(&o.nodes, "n", 6, "number of `nodes` to start when -name is not set")
	fs.Func("for", "`duration` of the run, such as 30s or 2d (default: until interrupted)", func(text string) (err error) {
		o.duration, err = cmdline.ParseDuration(text)
		return err
	})
	readKeys := cmdline.KeyFile(fs)
	err := cmdline.Parse(fs, args, help, stdout)
	set := map[string]bool{}
	fs.Visit(func(f *flag.Flag) { set[f.Name] = true })
	nodeFlags := set["role"] || set["bind"] || set["join"]
	switch {
	case err != nil:
		return o, err
	case o.duration < 0:
		return o, fmt.Errorf("-for: %v, want more than 0", o.duration)
	case o.config.Name == "" && nodeFlags:
		return o, errors.New("-role, -bind, and -join need -name")
	case o.config.Name == "" && set["key-file"]:
		return o, errors.New("-key-file needs -name")
	case o.config.Name != "" && set["n"]:
		return o, errors.New("-n: cannot be combined with -name, which runs a single node")
	case o.nodes < 2 || o.nodes > maxNodes:
		return o, fmt.Errorf("-n: %d nodes, want 2 to %d", o.nodes, maxNodes)
	}
	cmdline.Warn(fs, args, stderr, "join")
	if o.config.Name == "" {
		return o, nil
	}
	o.config.Cluster = cluster
	o.config.Keys, err = readKeys()
	if err != nil {
		return o, err
	}
	return o, o.config.Validate()
}
