//go:build long || race

package network

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// The built-in transport has its guard from its first dial. Groups count as data.
func TestMovedGroupsWithBuiltInTransport(t *testing.T) {
	join := func(n *fixture.Node) {
		t.Helper()
		host, err := group.Open(t.Context(), n.Node, "")
		fixture.Must(t, err)
		t.Cleanup(func() { _ = host.Close() })
		_, err = host.Join(t.Context(), "g", group.Config{})
		fixture.Must(t, err)
	}
	pair := func(first, second, dir string) (a, b *fixture.Node) {
		a = fixture.Listen(t, first)
		b = fixture.Listen(t, second, fixture.Join(a), fixture.Dir(dir))
		fixture.Must(t, b.Synced(t.Context()))
		join(b)
		fixture.Must(t, b.Confirm(t.Context(), gossip.All))
		return a, b
	}

	dir := t.TempDir()
	_, worker := pair("test", "worker", dir)
	fixture.Must(t, worker.Crash())
	prod, _ := pair("prod-0", "prod-1", "")
	worker = fixture.Listen(t, "worker", fixture.Join(prod), fixture.Dir(dir))
	isRefusal := func(p transport.Problem) bool { return p.Kind == transport.ProblemUnrelated }
	testutil.Eventually(t, "both report the refusal", func() bool {
		return slices.ContainsFunc(prod.Status().Problems, isRefusal) && len(worker.Status().FailedSeeds) > 0
	})

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := worker.Synced(ended); !errors.Is(err, gossip.ErrUnrelated) {
		t.Errorf("Synced returned %v, want ErrUnrelated", err)
	}
	if members := prod.Members(); len(members) != 2 {
		t.Errorf("the cluster lists %v, want only its own two nodes", members)
	}
}
