// Command kv is a replicated key-value daemon with an HTTP API. Every daemon in a cluster holds all
// keys in memory and accepts writes, which gossip replicates to the others. If two daemons write the
// same key concurrently, the later write wins everywhere.
//
//	kv -name a
//	kv -name b -bind 127.0.0.1:7947 -http 127.0.0.1:8081 -join 127.0.0.1:7946
//	curl -X PUT --data-binary hello http://127.0.0.1:8080/v1/kv/greeting
//	curl http://127.0.0.1:8081/v1/kv/greeting
//
// The same program is the command-line client:
//
//	kv members
//	kv put greeting hello
//	kv -http http://127.0.0.1:8081 get greeting
//
// By default, keys are kept only in memory, and anyone who can reach the ports can read and write
// them. The -data flag also stores the keys on disk. The -tls-cert, -tls-key, -tls-ca, and -access
// flags secure the ports, and -allow-host keeps web pages from reaching the API by DNS rebinding.
//
// Run kv -help for all flags, commands, and routes. The [README] has a walkthrough, the operator's
// guide, and the limits and exit statuses.
//
// [README]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/examples/kv/README.md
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
)

func main() {
	// The first signal starts a graceful shutdown and restores the default handlers, so a second
	// signal ends the process immediately.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs the program and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if args, ok := commandFirst(args); ok {
		return runCommand(ctx, args, os.Stdin, stdout, stderr)
	}
	o, err := parseFlags(args)
	if errors.Is(err, flag.ErrHelp) {
		usage(stdout)
		return 0
	}
	if err != nil {
		fmt.Fprintf(stderr, "kv: %v (kv -help lists the flags)\n", err)
		return 2
	}
	if o.version {
		fmt.Fprintln(stdout, version())
		return 0
	}
	if o.importFile != "" {
		return runImport(ctx, o, stdout, stderr)
	}
	hangups := catchSignals()
	d, err := start(ctx, o, stderr)
	switch {
	case ctx.Err() != nil && err != nil: // interrupted during startup
		return 0
	case err != nil:
		fmt.Fprintf(stderr, "kv: %v\n", err)
		return 1
	}
	fmt.Fprintf(stdout, "serving name=%s gossip=%s http=%s\n", o.name, d.gossipAddr(), d.httpAddr())
	go d.reloadOn(ctx, hangups)
	if err := d.serve(ctx); err != nil {
		fmt.Fprintf(stderr, "kv: %v\n", err)
		return 1
	}
	return 0
}
