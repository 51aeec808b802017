//go:build long

package virtual

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// fillSpaces attaches spaces until a node is at the limit, and writes to each. It then sets the key
// with the node's name in the space that all nodes share.
func fillSpaces(t *testing.T, n *fixture.Node) {
	t.Helper()
	for i := range 998 {
		var m model.Map[int]
		fixture.Must(t, n.Attach(fmt.Sprint(n.Name, i), &m))
		fixture.Must(t, m.Set(t.Context(), "k", i))
	}
	if err := n.Attach("one too many", new(model.Map[int])); err == nil {
		t.Fatalf("%s attaches a space beyond the limit", n.Name)
	}
	n.Set(t, n.Name, "v")
}

// Each node counts its own spaces, so together they can exceed the limit. Replication goes on up to
// twice the limit. Beyond that, a node says that it is incomplete.
func TestSpacesBeyondLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
		network.Partition([]string{"a"}, []string{"b"}, []string{"c"})
		dir, log, registry := fixture.Dir(t.TempDir()), new(fixture.Log), prometheus.NewRegistry()
		a := fixture.Start(t, network, "a", dir)
		b := fixture.Start(t, network, "b", log.Use, fixture.Metrics(registry))
		c := fixture.Start(t, network, "c")
		for _, n := range []*fixture.Node{a, b, c} {
			fillSpaces(t, n)
		}

		network.Partition([]string{"a", "b"}, []string{"c"})
		fixture.Eventually(t, time.Minute, "a and b have each other's last write", fixture.HaveLen(2, a, b))
		if isIncomplete(a) || isIncomplete(b) {
			t.Errorf("the problems are %q and %q, want both nodes complete", a.Status().Problems, b.Status().Problems)
		}
		a = restart(t, network, a, dir)
		if got := len(a.Status().Spaces); got != 1997 {
			t.Errorf("a has %d spaces after a restart, want 1997", got)
		}

		network.Heal()
		fixture.Eventually(t, time.Minute, "all nodes say that they are incomplete", func() bool {
			return !slices.Contains([]bool{isIncomplete(a), isIncomplete(b), isIncomplete(c)}, false)
		})
		time.Sleep(20 * time.Second)
		if got := log.Lines("this node is incomplete"); len(got) != 1 {
			t.Errorf("b logs %q, want one error", got)
		}
		if got := fixture.Sum(t, registry, "scuttlebutt_problems", `kind="incomplete"`); got != 1 {
			t.Errorf("the metric is %v, want 1", got)
		}

		checkCallsReportLimit(t, network, b)
	})
}

// checkCallsReportLimit checks that no call says that a node has caught up with a cluster that has
// too many spaces.
func checkCallsReportLimit(t *testing.T, network *memnet.Network, member *fixture.Node) {
	check := func(call string, err error) {
		t.Helper()
		if !errors.Is(err, gossip.ErrStalled) || !strings.Contains(err.Error(), "limit on spaces") {
			t.Errorf("%s = %v, want ErrStalled with the name of the limit", call, err)
		}
	}

	fresh := fixture.StartAlone(t, "device")
	fillSpaces(t, fresh)
	here, there := net.Pipe()
	go func() { _ = member.Sync(t.Context(), there, gossip.SyncConfig{}) }()
	check("Sync", fresh.Sync(within(t, time.Hour), here, gossip.SyncConfig{}))

	endpoint, err := network.Join("new")
	fixture.Must(t, err)
	n, err := gossip.Start(t.Context(), gossip.Config{Name: "new", Transport: endpoint})
	fixture.Must(t, err)
	defer n.Close()
	check("Synced", n.Synced(within(t, time.Hour)))
	check("Backup", n.Backup(within(t, time.Hour), io.Discard))
}
