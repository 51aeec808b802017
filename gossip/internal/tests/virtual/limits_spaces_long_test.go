//go:build long

package virtual

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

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
	})
}
