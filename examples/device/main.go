// Command device syncs a device that works offline with a server, over a WebSocket.
//
//	go run ./examples/device
//
// It runs both in one process. The device writes before the server answers, writes again, and stops
// once the server has both values. The code to copy is in server.go and device.go.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/web"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func main() {
	if len(os.Args) > 1 {
		fmt.Fprintln(os.Stderr, "usage: device; it syncs a device with a server, and takes no arguments")
		os.Exit(2)
	}

	dir, err := os.MkdirTemp("", "device")
	if err == nil {
		err = run(context.Background(), dir, os.Stdout)
		err = errors.Join(err, os.RemoveAll(dir))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "device:", err)
		os.Exit(1)
	}
}

// run runs a server and a device that keep their data in dir.
func run(ctx context.Context, dir string, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	device, readings, err := start(ctx, dir, "sensor-1")
	if err != nil {
		return err
	}
	defer func() { _ = device.Close() }() // in case of an early return
	if err := readings.Set(ctx, "sensor-1/08:00", 18); err != nil {
		return err
	}
	fmt.Fprintln(out, "the device wrote while offline")

	server, received, err := start(ctx, dir, "server")
	if err != nil {
		return err
	}
	defer func() { _ = server.Close() }() // its directory is temporary
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	go func() { _ = web.NewServer(syncHandler(server)).Serve(listener) }() // until the listener closes

	err = runDevice(ctx, device, "ws://"+listener.Addr().String(), func() error {
		return readings.Set(ctx, "sensor-1/09:00", 21)
	})
	if err != nil {
		return err
	}
	if err := device.Leave(ctx); err != nil {
		return err
	}
	fmt.Fprintln(out, "the device synced and stopped")

	for key, value := range received.Prefix("sensor-1/") {
		fmt.Fprintf(out, "the server has %s = %d\n", key, value)
	}
	return nil
}

// start starts a node that joins no cluster, and keeps its readings in a subdirectory of dir.
func start(ctx context.Context, dir, name string) (*gossip.Node, *model.Map[int], error) {
	config := gossip.Config{Name: name, Bind: "127.0.0.1:0", Dir: filepath.Join(dir, name)}
	node, err := gossip.Start(ctx, config)
	if err != nil {
		return nil, nil, err
	}

	readings := new(model.Map[int])
	if err := node.Attach("readings", readings); err != nil {
		return nil, nil, errors.Join(err, node.Close())
	}
	return node, readings, nil
}
