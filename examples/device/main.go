// Command device syncs a device that works offline with a server, over a WebSocket.
//
//	go run ./examples/device
//
// It runs both in one process. The device writes before the server answers, writes again, and stops
// once the server has both values. The code to copy is in server.go, device.go, and dial.go.
//
// With -http, it runs only the server, and serves a page that makes each browser tab a device. The
// page runs this same program as WebAssembly; see tab.go. The build commands are in
// examples/README.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/cmdline"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const help = `device syncs a device with a server. With -http, the devices are browser tabs.

usage: device [flags]

`

func main() {
	if runtime.GOOS == "js" {
		runTab()
		return
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process immediately
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs the program and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	addr, page, err := parseFlags(args, stdout, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintln(stderr, "device:", err)
		return 2
	}

	if addr == "" {
		err = runDemo(ctx, stdout)
	} else {
		err = serveSite(ctx, addr, page, stdout)
	}
	if err != nil {
		fmt.Fprintln(stderr, "device:", err)
		return 1
	}
	return 0
}

// parseFlags parses the command line. It prints help to stdout and warnings to stderr.
func parseFlags(args []string, stdout, stderr io.Writer) (addr, page string, err error) {
	fs := flag.NewFlagSet("device", flag.ContinueOnError)
	fs.StringVar(&addr, "http", "", "serve the page on this loopback `address`, such as 127.0.0.1:8080")
	fs.StringVar(&page, "page", filepath.FromSlash("examples/device/page"), "`directory` that contains the built page")
	if err := cmdline.Parse(fs, args, help, stdout); err != nil {
		return "", "", err
	}
	cmdline.Warn(fs, args, stderr)
	if addr == "" {
		return "", "", nil
	}

	// The server has no authentication.
	if parsed, err := netip.ParseAddrPort(addr); err != nil || !parsed.Addr().IsLoopback() {
		return "", "", fmt.Errorf("-http %q: not a loopback IP address with a port, such as 127.0.0.1:8080", addr)
	}
	return addr, page, checkPage(page)
}

// attachReadings attaches the map that the server and its devices share.
func attachReadings(node *gossip.Node) (*model.Map[int], error) {
	readings := new(model.Map[int])
	return readings, node.Attach("readings", readings)
}
