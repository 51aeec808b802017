// Command shards is a map that is larger than any one node. Its keys are divided into 64 partitions, and
// each partition is a stored group with copies on two nodes. Any node answers a request by forwarding it.
//
//	go run ./examples/shards -name a -dir /tmp/shards/a
//	go run ./examples/shards -name b -dir /tmp/shards/b -bind 127.0.0.1:7947 -http 127.0.0.1:8081 -join 127.0.0.1:7946
//
// It is an example, not a database:
//
//   - There is no consensus. A read can be stale, the later timestamp wins, and both sides of a network
//     partition accept writes if they have a copy.
//   - A write that may have reached a copy is not retried, because a retry could overwrite a later write.
//   - Rebalancing starts at once. A restart or a false suspicion copies all of a node's partitions to other nodes.
//   - There are no scans, watches, transactions, backups, or access control, and the number of partitions is fixed.
//
// This file starts and stops a node. Placement is in partition.go, and the HTTP routes are in api.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/cmdline"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/web"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
)

func main() {
	cfg := gossip.Config{Logger: slog.Default()} // also logs the members that come and go
	flag.StringVar(&cfg.Name, "name", "", "stable node `name`, unique in the cluster (required)")
	flag.StringVar(&cfg.Cluster, "cluster", "shards", "`name` of the cluster, the same on all nodes")
	flag.StringVar(&cfg.Bind, "bind", "127.0.0.1:7946", "`host:port` to listen on for other nodes")
	join := flag.String("join", "", "comma-separated `addresses` of nodes to join")
	addr := flag.String("http", "127.0.0.1:8080", "`host:port` to listen on for clients")
	dir := flag.String("dir", "", "`directory` for this node's data (required)")
	readKeys := cmdline.KeyFile(flag.CommandLine)
	var hosts []string
	cmdline.AllowHost(flag.CommandLine, &hosts)
	flag.Parse()
	if cfg.Name == "" || *dir == "" || flag.NArg() > 0 {
		fmt.Fprintln(os.Stderr, "usage: shards -name NAME -dir DIRECTORY [flags]; -help lists the flags")
		os.Exit(2)
	}
	// The node is stored too, so that it still knows the holders of each partition after all nodes have stopped.
	cfg.Join, cfg.Dir = cmdline.SplitList(*join), filepath.Join(*dir, "node")
	keys, err := readKeys()
	if err != nil {
		fmt.Fprintln(os.Stderr, "shards:", err)
		os.Exit(2)
	}
	cfg.Keys = keys

	// The first signal starts a graceful shutdown, and a second one ends the process immediately.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	if err := run(ctx, cfg, *addr, filepath.Join(*dir, "partitions"), hosts); err != nil {
		fmt.Fprintln(os.Stderr, "shards:", err)
		os.Exit(1)
	}
}

// run serves until ctx ends, the node is decommissioned, or it fails.
func run(ctx context.Context, cfg gossip.Config, addr, dir string, hosts []string) error {
	fromClients, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = node.Close() }() // in case of an error before Leave
	host, err := group.OpenWith(ctx, node, group.HostConfig{Dir: dir, Logger: slog.New(warnings)})
	if err != nil {
		return err
	}
	fromMembers, err := node.Listen(service)
	if err != nil {
		return err
	}
	c := newCluster(cfg.Name, node, host)
	a := newAPI(c)
	front := web.NewServer(a.forClients(), hosts...)
	back := web.NewMemberServer(a.forMembers())
	failed := make(chan error, 2)
	go func() { failed <- back.Serve(fromMembers) }()

	// A node that is not ready owns nothing, and placement would give its copies away. So placement
	// starts after SetReady, and stops before the Drain of a shutdown.
	if err := node.SetReady(ctx, true); err != nil {
		return err
	}
	stopPlacement := place(ctx, a.partitions)
	defer stopPlacement()
	go func() { failed <- front.Serve(fromClients) }()
	fmt.Printf("serving name=%s gossip=%s http=%s\n", cfg.Name, node.Status().Addr, fromClients.Addr())
	for !(a.decommissioned.Load() && len(host.Stored()) == 0) && pause(ctx, poll) {
		select {
		case err := <-failed:
			return errors.Join(node.Err(), err)
		default:
		}
	}
	stopPlacement()

	err = errors.Join(step(node.Drain), step(front.Shutdown), step(back.Shutdown))
	switch {
	case !a.decommissioned.Load():
		return errors.Join(err, step(node.Leave))
	case len(host.Stored()) > 0: // status 0 would tell the operator to delete the directory
		return errors.Join(err, step(node.Leave), errUnfinished)
	}
	return errors.Join(err, step(node.Decommission)) // each partition is with both of its new owners
}

var errUnfinished = errors.New("stopped before all partitions were handed off: keep -dir, start the node again, and repeat POST /decommission")

// step gives one step of a shutdown its own deadline, so that a slow step takes no time from the next.
func step(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return f(ctx)
}

// warnings is the log handler for the partitions. There are too many of them to log every event.
var warnings = slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})

// poll is the time between checks of the members and their copies.
const poll = 100 * time.Millisecond

// pause waits for d, and reports whether ctx is still active.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
