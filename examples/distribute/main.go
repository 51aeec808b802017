// Command distribute copies a large file to every node of a cluster. One node publishes the file,
// and each node saves it in the subdirectory "files" of its -dir, even if the publisher is gone by then.
//
//	go run ./examples/distribute -name a -dir /tmp/distribute/a -publish FILE
//	go run ./examples/distribute -name b -dir /tmp/distribute/b -bind 127.0.0.1:7947 -join 127.0.0.1:7946
//
// The content is a blob, and only its reference is replicated. This file starts a node and publishes.
// The downloads are in download.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/cmdline"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/terminal"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

type options struct {
	dir, publish string
	copies       int
	limit        float64 // in MiB per second, or 0
}

func main() {
	var o options
	// The cluster name keeps out other keyless programs on loopback.
	cfg := gossip.Config{Cluster: "distribute"}
	flag.StringVar(&cfg.Name, "name", "", "stable node `name`, unique in the cluster (required)")
	flag.StringVar(&cfg.Bind, "bind", "127.0.0.1:7946", "`host:port` to listen on for other nodes")
	join := flag.String("join", "", "comma-separated `addresses` of nodes to join")
	flag.DurationVar(&cfg.Detector.ProbeInterval, "probe", time.Second, "`time` between checks for failed nodes")
	flag.StringVar(&o.dir, "dir", "", "`directory` for this node's data and downloads (required)")
	flag.StringVar(&o.publish, "publish", "", "`file` to distribute, under its base name")
	flag.IntVar(&o.copies, "copies", 2, "number of nodes that must keep the published file")
	flag.Float64Var(&o.limit, "limit", 0, "save each file at no more than this many `MiB` per second (0 means no limit)")
	readKeys := cmdline.KeyFile(flag.CommandLine)
	flag.Parse()
	if cfg.Name == "" || o.dir == "" || o.copies < 1 || !(o.limit >= 0) || flag.NArg() > 0 {
		fmt.Fprintln(os.Stderr, "usage: distribute -name NAME -dir DIRECTORY [-publish FILE] [flags]; -help lists the flags")
		os.Exit(2)
	}
	// The node is stored too, so that the pins survive a restart of all nodes.
	cfg.Join, cfg.Dir = cmdline.SplitList(*join), filepath.Join(o.dir, "node")
	keys, err := readKeys()
	if err != nil {
		fmt.Fprintln(os.Stderr, "distribute:", err)
		os.Exit(2)
	}
	cfg.Keys = keys

	// The first signal starts a graceful shutdown, and a second one ends the process immediately.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	if err := run(ctx, cfg, o); isFailure(err) {
		fmt.Fprintln(os.Stderr, "distribute:", err)
		os.Exit(1)
	}
}

// isFailure reports whether err is more than the interruption of a call by a signal.
func isFailure(err error) bool {
	mayLoseData := errors.Is(err, gossip.ErrNotHandedOver) || errors.Is(err, gossip.ErrNotDurable)
	isInterruption := errors.Is(err, context.Canceled) && !mayLoseData
	return err != nil && !isInterruption
}

// run publishes and downloads until ctx ends or the node fails.
func run(ctx context.Context, cfg gossip.Config, o options) error {
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = node.Close() }() // in case of an error before Leave
	var files model.Map[blob.Ref]
	if err := node.Attach("files", &files); err != nil {
		return err
	}
	store, err := blob.Open(ctx, node, blob.Config{Dir: filepath.Join(o.dir, "blobs")})
	if err != nil {
		return err
	}
	d, err := newDownloader(store, o.dir, o.limit, newProgress(terminal.Detect(os.Stdout)))
	if err != nil {
		return err
	}
	fmt.Printf("serving name=%s gossip=%s\n", cfg.Name, node.Status().Addr)

	if o.publish != "" {
		err = publish(ctx, store, &files, o.publish, o.copies)
	}
	if err == nil {
		d.follow(ctx, &files)
		fmt.Printf("stopping; fetched %d bytes from other nodes\n", store.Status().Fetched)
	} else if !isFailure(err) {
		err = nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	// Leave does not report the blobs of the last member.
	isLast := len(store.Stores()) == 1 && store.Status().Blobs > 0
	left := node.Leave(ctx)
	if errors.Is(left, blob.ErrLastCopy) && !errors.Is(left, gossip.ErrNotDurable) {
		isLast, left = true, nil
	}
	if isLast {
		slog.Warn("keep this node's directory, because it may have the only copy of a file")
	}
	return errors.Join(err, left)
}

// publish stores a file on the given number of nodes, and only then announces it. If too few nodes take
// a new version of a file, publish fails, and the previous version stays.
func publish(ctx context.Context, store *blob.Store, files *model.Map[blob.Ref], path string, copies int) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if len(store.Stores()) < copies {
		fmt.Printf("waiting until the cluster has %d nodes\n", copies)
	}
	for len(store.Stores()) < copies {
		if err := sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	name := filepath.Base(path)
	ref, err := store.Put(ctx, name, f, copies)
	if pin, _ := store.Lookup(name); errors.Is(err, blob.ErrTooFewCopies) && pin.Ref == ref {
		fmt.Println("warning:", err) // the stores add the missing copies later
	} else if err != nil {
		return err
	}
	// The previous version is no longer pinned, so announce this one even during a shutdown.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	if err := files.Set(ctx, name, ref); err != nil {
		return err
	}
	fmt.Printf("published %q as %v\n", name, ref)
	return nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}
