// Command cache is a sharded HTTP cache in front of an origin server. Any node answers a request by
// forwarding it to the node that owns its URL, and that node loads a missing page only once.
//
//	go run ./examples/cache -origin http://127.0.0.1:8000 -name a
//	go run ./examples/cache -origin http://127.0.0.1:8000 -name b -bind 127.0.0.1:7947 -http 127.0.0.1:8081 -join 127.0.0.1:7946
//
// This file starts and stops a node without failing a request. The cache itself is in cache.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/cmdline"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/web"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

func main() {
	cfg := gossip.Config{
		Cluster: "cache",                            // keeps out other keyless programs on loopback
		Tags:    map[string]string{"role": "cache"}, // marks the members that own pages
	}
	flag.StringVar(&cfg.Name, "name", "", "stable node `name`, unique in the cluster (required)")
	flag.StringVar(&cfg.Bind, "bind", "127.0.0.1:7946", "`host:port` to listen on for other nodes")
	join := flag.String("join", "", "comma-separated `addresses` of nodes to join")
	addr := flag.String("http", "127.0.0.1:8080", "`host:port` to listen on for clients")
	origin := flag.String("origin", "", "`URL` of the server whose pages are cached (required)")
	readKeys := cmdline.KeyFile(flag.CommandLine)
	var hosts []string
	cmdline.AllowHost(flag.CommandLine, &hosts)
	flag.Parse()
	cfg.Join = cmdline.SplitList(*join)
	if u, err := url.Parse(*origin); err != nil || u.Host == "" || cfg.Name == "" || flag.NArg() > 0 {
		fmt.Fprintln(os.Stderr, "usage: cache -name NAME -origin http://HOST:PORT [flags]; -help lists the flags")
		os.Exit(2)
	}
	keys, err := readKeys()
	if err != nil {
		fmt.Fprintln(os.Stderr, "cache:", err)
		os.Exit(2)
	}
	cfg.Keys = keys

	// The first signal starts a graceful shutdown, and a second one ends the process immediately.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	if err := run(ctx, cfg, *addr, *origin, hosts); err != nil {
		fmt.Fprintln(os.Stderr, "cache:", err)
		os.Exit(1)
	}
}

// run serves until ctx ends or the node fails.
func run(ctx context.Context, cfg gossip.Config, addr, origin string, hosts []string) error {
	fromClients, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = node.Close() }() // in case of an error before Leave
	fromMembers, err := node.Listen(service)
	if err != nil {
		return err
	}
	c := newCache(node, origin)
	front := web.NewServer(onlyGet(c.forward), hosts...)
	back := web.NewMemberServer(onlyGet(c.serve))
	failed := make(chan error, 2)

	// Serve the members first, then let them choose this node, and only then serve clients.
	go func() { failed <- back.Serve(fromMembers) }()
	if err = node.SetReady(ctx, true); err == nil {
		go func() { failed <- front.Serve(fromClients) }()
		fmt.Printf("serving name=%s gossip=%s http=%s\n", cfg.Name, node.Status().Addr, fromClients.Addr())
		select {
		case <-ctx.Done():
		case err := <-failed:
			return errors.Join(node.Err(), err)
		}
	} else if ctx.Err() == nil {
		return err
	}

	// Wait until no member chooses this node, finish the requests in progress, and only then leave.
	return errors.Join(step(node.Drain), step(front.Shutdown), step(back.Shutdown), step(node.Leave))
}

// step gives one step of a shutdown its own deadline, so that a slow step takes no time from the next.
func step(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return f(ctx)
}

func onlyGet(get http.HandlerFunc) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /", get)
	return mux
}
