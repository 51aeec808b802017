// Command board serves a shared list to web browsers from three nodes. Any number of people can
// edit the list at once, online or offline. Each page keeps its own replica using the npm module
// scuttlebutt, from which this library descends.
//
//	npm ci --prefix examples/board/page    # install the module and build the page
//	go run ./examples/board
//
// Open each address that it prints in its own window. An edit in one page appears in the others
// immediately. An offline page keeps working, keeps its edits across a reload, and sends them when
// it reconnects. If a page's node stops, the page connects to another node.
//
// Each node has these routes:
//
//	GET /        the page
//	GET /nodes   the addresses of all nodes, as JSON
//	GET /sync    a WebSocket that speaks the npm module's protocol
//
// There is no authentication, so the nodes listen only on loopback addresses and reject requests
// from pages of other hosts. A page may use any spelling of the host, such as localhost or [::1].
//
// The exit status is 0 after SIGINT or SIGTERM, 1 if a node fails, and 2 for invalid flags.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/cmdline"
)

const help = `board serves a shared list to web browsers from three nodes.

usage: board [flags]

`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process immediately
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs the program and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, err := parseFlags(args, stdout, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintf(stderr, "board: %v\n", err)
		return 2
	}
	if err := serve(ctx, o, stdout); err != nil && ctx.Err() == nil {
		fmt.Fprintf(stderr, "board: %v\n", err)
		return 1
	}
	return 0
}

// options holds the values of the flags.
type options struct {
	addrs []string
	page  string
	hosts []string
}

// parseFlags parses the command line. It prints help to stdout and warnings to stderr.
func parseFlags(args []string, stdout, stderr io.Writer) (o options, err error) {
	var list string
	fs := flag.NewFlagSet("board", flag.ContinueOnError)
	fs.StringVar(&list, "http", "127.0.0.1:8080,127.0.0.1:8081,127.0.0.1:8082", "comma-separated loopback `addresses` to listen on, one per node; port 0 picks a free port")
	fs.StringVar(&o.page, "page", filepath.FromSlash("examples/board/page"), "`directory` that contains the built page")
	cmdline.AllowHost(fs, &o.hosts)
	if err := cmdline.Parse(fs, args, help, stdout); err != nil {
		return options{}, err
	}
	cmdline.Warn(fs, args, stderr)
	o.addrs = cmdline.SplitList(list)
	if len(o.addrs) == 0 {
		return options{}, errors.New("-http: needs at least one address")
	}
	for _, a := range o.addrs {
		host, port, _ := net.SplitHostPort(a) // both are empty after an error
		if _, err := strconv.ParseUint(port, 10, 16); err != nil || !isLoopback(host) {
			return options{}, fmt.Errorf("-http %q: not a loopback address with a port, such as 127.0.0.1:8080", a)
		}
	}
	if _, err := os.Stat(filepath.Join(o.page, "bundle.js")); err != nil {
		return options{}, fmt.Errorf("-page: %w: build it with: npm ci --prefix %s", err, o.page)
	}
	return o, nil
}
