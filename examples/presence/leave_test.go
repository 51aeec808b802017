//go:build long

package main

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

func TestFailedLeaveIsReported(t *testing.T) {
	a := startProcess(t, "-name", "a", "-bind", "127.0.0.1:0")
	addr := strings.TrimPrefix(a.readUntil(t, "gossip="), "gossip=")
	b, err := startAgent(t.Context(), gossip.Config{Name: "b", Cluster: cluster, Bind: "127.0.0.1:0", Join: []string{addr}}, "db")
	if err != nil {
		t.Fatal(err)
	}
	a.readUntil(t, "b joined as db")

	if err := b.crash(); err != nil {
		t.Fatal(err)
	}
	a.stop(t)
	if !strings.Contains(a.stderr.String(), errLeave.Error()) {
		t.Errorf("standard error = %q, want %q in it", &a.stderr, errLeave)
	}
}
