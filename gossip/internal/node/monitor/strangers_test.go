package monitor

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core/coretest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/jobs"
)

// A rejected message stops counting after a minute, even if nobody asked in the meantime.
func TestRecentStrangers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := New(coretest.New(t, "a").Core, new(jobs.Set), nil, "a", time.Second)
		var total atomic.Uint64
		go m.WatchStrangers(total.Load)
		for i, step := range []struct {
			rejected uint64
			wait     time.Duration
			want     uint64
		}{
			{0, time.Second, 0},
			{3, 0, 3},
			{2, 30 * time.Second, 5},
			{1, 40 * time.Second, 1},
			{0, 40 * time.Second, 0},
			{7, time.Hour, 0},
		} {
			total.Add(step.rejected)
			time.Sleep(step.wait)
			if got := m.RecentStrangers(total.Load()); got != step.want {
				t.Errorf("step %d: RecentStrangers = %d, want %d", i, got, step.want)
			}
		}
	})
}
