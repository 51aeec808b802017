//go:build long || race

package group_test

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// An idle group ticks only every 30 seconds, but reports a stall as quickly as any other node.
func TestStuckGroupIsReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log fixture.Log
		parent := fixture.StartAlone(t, "a", log.Use)
		h, err := group.OpenWith(t.Context(), parent.Node, group.HostConfig{})
		fixture.Must(t, err)
		r := (&host{t: t, Host: h}).sync("g", group.Config{})
		time.Sleep(2 * time.Second) // past the first round, and long before the next

		fixture.Must(t, r.m.Update(t.Context(), "k", func(string, bool) string {
			time.Sleep(15 * time.Second)
			return "v"
		}))

		lines := log.Lines("the node is stuck")
		if len(lines) != 1 || !strings.Contains(lines[0], "group=g") || !strings.Contains(lines[0], "TestStuckGroupIsReported") {
			t.Errorf("logged %q, want one line with the group and the function", lines)
		}
	})
}

func TestGroupReportsCommitTime(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		var disk fixture.Disk
		registry := prometheus.NewRegistry()
		cfg := stored
		cfg.Node.Metrics = registry
		disk.Use(&cfg.Node)
		r := c.start("a").sync("g", cfg)

		disk.Hang()
		time.AfterFunc(2*time.Second, disk.Resume)
		r.fill("k", 1)
		if got := fixture.Sum(t, registry, "scuttlebutt_store_commit_seconds_total"); got != 2 {
			t.Errorf("commits took %v seconds, want 2", got)
		}
	})
}
