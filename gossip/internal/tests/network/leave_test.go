package network

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

func TestLateLeaveKeepsMajority(t *testing.T) {
	t.Parallel()
	reportOften := func(c *gossip.Config) { c.ReportInterval = 100 * time.Millisecond }
	all := []*fixture.Node{fixture.Listen(t, "a", reportOften)}
	for _, name := range []string{"b", "c", "d", "e"} {
		all = append(all, fixture.Listen(t, name, reportOften, fixture.Join(all...)))
	}
	for _, n := range all {
		fixture.Must(t, n.Synced(t.Context()))
		n.Set(t, n.Name, "v")
	}
	testutil.Eventually(t, "all nodes have all keys", fixture.HaveLen(len(all), all...))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, n := range all[2:] {
		if err := n.Leave(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: Leave = %v, want the context's error", n.Name, err)
		}
	}
	all[0].Delete(t, "a")
	testutil.Eventually(t, "the tombstone is in the reserve", fixture.All(all[:2], func(n *fixture.Node) bool {
		return n.Status().Reserve.Tombstones == 1
	}))
}
