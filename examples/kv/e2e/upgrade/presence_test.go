//go:build system

package upgrade

import (
	"fmt"
	"maps"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A presenceProcess runs the command in ./presence.
type presenceProcess struct {
	*proctest.Process
	addr string
}

func startPresence(t *testing.T, r release, name, addr, value string, seeds ...string) presenceProcess {
	t.Helper()
	args := append([]string{name, addr, value}, seeds...)
	p := proctest.Start(t, name+" ("+r.name+")", exec.Command(r.presence, args...))
	return presenceProcess{p, p.AwaitLine("address ")}
}

func awaitValues(want string, processes ...presenceProcess) {
	for _, p := range processes {
		p.Await(want, func() bool { return strings.HasSuffix(p.Stdout.String(), want+"\n") })
	}
}

func freeAddr() string { return net.JoinHostPort(proctest.LoopbackHost(), "0") }

// Nodes of both releases show each other's values, also while a name moves between the releases.
func TestPresenceOfTwoReleases(t *testing.T) {
	t.Parallel()
	old := startPresence(t, previous, "old", freeAddr(), "db")
	now := startPresence(t, current, "now", freeAddr(), "web", old.addr)
	addr := freeAddr()
	for i, r := range []release{previous, current, previous, current} {
		x := startPresence(t, r, "x", addr, fmt.Sprint(i), now.addr, old.addr)
		awaitValues(fmt.Sprintf("map[now:web old:db x:%d]", i), old, now, x)
		addr = x.addr
		x.Kill()
	}
	// This process withdraws nothing, so the others must hide the value of its predecessor.
	startPresence(t, current, "x", addr, "", now.addr, old.addr)
	awaitValues("map[now:web old:db]", old, now)
}

// The previous release relays the space of a PresenceMap, although it has not attached it.
func TestPresenceMapIsRelayed(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	old := startPresence(t, previous, "old", freeAddr(), "")
	// Without this rule, the reader would free the entries of the departed writer before the test has seen them.
	mayWrite := func(node, space string, _ time.Time) bool { return node != "reader" || space != "services" }
	start := func(name string) (*gossip.Node, *model.PresenceMap[string]) {
		node, err := gossip.Start(ctx, gossip.Config{Name: name, Bind: freeAddr(), Join: []string{old.addr}, MayWrite: mayWrite})
		must(err)
		t.Cleanup(func() { node.Close() })
		services := new(model.PresenceMap[string])
		must(node.Attach("services", services))
		return node, services
	}
	// Tombstones may be collected at any time, so the writer sets the deleted key again.
	writer, written := start("writer")
	want := map[string]string{"web": "new", "db": "new", "\x00\xff": "new"}
	must(written.Set(ctx, "web", "old"))
	must(written.Set(ctx, "db", "old"))
	must(written.Delete(ctx, "db"))
	for key, value := range want {
		must(written.Set(ctx, key, value))
	}
	witness, seen := start("witness")
	gossiptest.Eventually(t, "the entries are shown", func() bool { return maps.Equal(maps.Collect(seen.Node("writer")), want) })
	wantState := stateOfSpace(writer, "services")
	must(witness.Leave(ctx))
	must(writer.Leave(ctx))

	// Only the previous release has the updates now. They are hidden, because their writer has left.
	reader, read := start("reader")
	gossiptest.Eventually(t, "the reader has the writer's updates", func() error {
		if got := stateOfSpace(reader, "services"); got != wantState {
			return fmt.Errorf("got %s, want %s", got, wantState)
		}
		return nil
	})
	gossiptest.Eventually(t, "the entries are hidden", func() bool { return read.Len() == 0 })
}

func stateOfSpace(node *gossip.Node, space string) string {
	for _, s := range node.Status().Spaces {
		if s.Space == space {
			return fmt.Sprintf("%d updates of %d bytes with the hash %x", s.Updates, s.Bytes, s.Hash)
		}
	}
	return "nothing"
}
