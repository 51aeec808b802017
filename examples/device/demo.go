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
)

// runDemo runs a server and a device that keep their data in a temporary directory.
func runDemo(ctx context.Context, out io.Writer) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "device")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	device, err := startDevice(ctx, "sensor-1", filepath.Join(dir, "device"))
	if err != nil {
		return err
	}
	defer func() { _ = device.Close() }() // in case of an early return
	readings, err := attachReadings(device)
	if err != nil {
		return err
	}

	if err := readings.Set(ctx, "sensor-1/08:00", 18); err != nil {
		return err
	}
	fmt.Fprintln(out, "the device wrote while offline")

	server, err := startServer(ctx, "server", filepath.Join(dir, "server"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopServer(server)) }()
	received, err := attachReadings(server)
	if err != nil {
		return err
	}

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
	if err := device.Leave(context.Background()); err != nil {
		return err
	}
	fmt.Fprintln(out, "the device synced and stopped")

	for key, value := range received.Prefix("sensor-1/") {
		fmt.Fprintf(out, "the server has %s = %d\n", key, value)
	}
	return nil
}
