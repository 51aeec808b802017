//go:build long || race

package group_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

func TestMaxLagPacesImport(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.net.SetFaults(memnet.Faults{MinDelay: 10 * time.Millisecond, Calls: true})
		c.net.SetBandwidth("a", 2_000_000)
		a, b := c.start("a"), c.start("b")
		cfg := group.Config{Node: gossip.Config{MaxLag: 2 * time.Second}}
		writer := a.sync("g", cfg)
		reader := b.sync("g", cfg)
		time.Sleep(5 * time.Second)

		const keys = 150 // the line needs 12 seconds for these
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		for i := range keys {
			fixture.Must(t, writer.m.Set(ctx, strconv.Itoa(i), strings.Repeat("v", 20_000)))
		}

		fixture.Eventually(t, 4*time.Second, "the import arrives", func() bool { return reader.m.Len() == keys })
	})
}
