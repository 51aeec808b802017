//go:build long || race

package group_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A group on an offline device exempts dead values from its quota, up to its own DeadMargin.
func TestQuotaOnOfflineDevice(t *testing.T) {
	for margin, want := range map[int64]error{0: nil, 1000: gossip.ErrQuota} {
		inCluster(t, func(t *testing.T, c *cluster) {
			server := c.start("server").sync("g", inMemory)
			c.net = memnet.New(memnet.Config{})
			device := c.start("device").sync("g", group.Config{Node: gossip.Config{DeadMargin: margin}})
			var readings model.Map[string]
			fixture.Must(t, device.AttachWith("readings", &readings, gossip.SpaceConfig{MaxBytes: 1000}))

			near, far := net.Pipe()
			fixture.Must(t, errors.Join(concurrently(
				func() error { return server.Sync(t.Context(), far, gossip.SyncConfig{Client: true}) },
				func() error { return device.Sync(t.Context(), near, gossip.SyncConfig{}) },
			)...))

			var err error
			for i := 0; i < 30 && err == nil; i++ {
				err = readings.SetTTL(t.Context(), fmt.Sprint(i), strings.Repeat("v", 100), time.Second)
				time.Sleep(10 * time.Second)
			}
			if !errors.Is(err, want) {
				t.Errorf("DeadMargin %d: got %v, want %v", margin, err, want)
			}
		})
	}
}
