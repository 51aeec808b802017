//go:build long

package main

import (
	"net/http"
	"strings"
	"testing"
)

func TestFailedHandoffIsReported(t *testing.T) {
	a := startProcess(t, "a")
	cfg, front, err := parseFlags([]string{"-name", "b", "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0", "-join", a.gossip}, t.Output(), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	b, err := start(t.Context(), cfg, front)
	if err != nil {
		t.Fatal(err)
	}
	defer b.listener.Close()
	a.waitForList(t, "0 in total, servers: 2\n")

	if err := b.node.Close(); err != nil { // to a, this is a crash
		t.Fatal(err)
	}
	a.request(t, http.MethodGet, "/home")
	a.cancel()
	status := <-a.status
	a.status = nil

	if status != 1 || !strings.Contains(a.stderr.String(), "counter: gossip: ") {
		t.Errorf("exit status %d and %q, want 1 and the error of Leave", status, &a.stderr)
	}
}
