//go:build (long || race) && unix

package main

import (
	"net"
	"slices"
	"strings"
	"testing"
)

func TestReplaceAndRestart(t *testing.T) {
	t.Parallel()
	all := startCluster(t, 3)
	l := startLoad(t, all...)
	l.awaitWrites(t, 100)

	l.use(all[1:]...)
	all[0].decommission(t)
	all[0] = start(t, "new", all[1:]...)
	awaitPlacement(t, all...)

	// A node keeps its copies when it stops, and writes continue without it.
	before := all[2].stored(t)
	l.use(all[:2]...)
	terminate(t, all[2])
	if after := all[2].stored(t); !slices.Equal(after, before) {
		t.Errorf("%s stores %v after SIGTERM, want %v", all[2].name, after, before)
	}
	l.awaitWrites(t, 100)
	all[2] = all[2].restart(t, all[:2]...)

	l.use(all[1:]...)
	all[0].Kill()
	all[0] = all[0].restart(t, all[1:]...)
	l.use(all...)
	l.awaitWrites(t, 100)
	awaitPlacement(t, all...)
	l.check(t, all...)
}

func TestSeedDoesNotAnswer(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	p := launch(t, "a", t.TempDir(), &process{gossip: silent.Addr().String()})
	if code := p.Wait(); code == 0 || !strings.Contains(p.Stderr.String(), "no node in -join answered") {
		t.Errorf("the node ends with status %d, want an error about -join", code)
	}
}
