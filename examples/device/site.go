package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/web"
)

// pageFiles are the only files that the site serves.
var pageFiles = []string{"index.html", "page.js", "device.wasm", "wasm_exec.js"}

// checkPage returns an error if dir lacks a file of the page.
func checkPage(dir string) error {
	for _, name := range pageFiles {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("the page is not built (see examples/README.md): %w", err)
		}
	}
	return nil
}

// serveSite serves the page in dir, and syncs its tabs with an in-memory server, until ctx ends.
func serveSite(ctx context.Context, addr, dir string, out io.Writer) (err error) {
	node, err := startServer(ctx, "server", "")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopServer(node)) }()
	if _, err := attachReadings(node); err != nil {
		return err
	}

	files := http.FileServer(http.Dir(dir))
	mux := http.NewServeMux()
	mux.Handle("GET /sync", syncHandler(node))
	mux.Handle("GET /{$}", files)
	for _, name := range pageFiles {
		mux.Handle("GET /"+name, files)
	}

	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "serving http://%s\n", listener.Addr())

	// Close leaves the WebSockets open, so that stopServer can still deliver the last writes.
	server := web.NewServer(mux)
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
