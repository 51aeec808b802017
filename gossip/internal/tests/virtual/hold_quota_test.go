//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// smallQuota has room for 40 seconds of runJobs, and is far below Config.DeadMargin.
const smallQuota = 4000

func attachSmallQueue(t *testing.T, n *fixture.Node) *model.Map[string] {
	jobs := new(model.Map[string])
	fixture.Must(t, n.AttachWith("jobs", jobs, gossip.SpaceConfig{MaxBytes: smallQuota}))
	return jobs
}

// runJobs adds one job per second for two minutes. Each job expires, or else is deleted.
func runJobs(t *testing.T, jobs *model.Map[string], expires bool) error {
	for i := range 120 {
		key := fmt.Sprintf("%099d", time.Now().Unix())
		if err := jobs.SetTTL(t.Context(), key, "q", time.Second); err != nil {
			return fmt.Errorf("job %d: %w", i, err)
		}
		if !expires {
			fixture.Must(t, jobs.Delete(t.Context(), key))
		}
		time.Sleep(time.Second)
	}
	return nil
}

// Whatever holds up collection, a quota that suits the healthy cluster fills only without a majority.
func TestHoldsAndSmallQuota(t *testing.T) {
	t.Parallel()
	syncOnce := func(c *holdCluster, member string) {
		laptop := newHoldCluster(c.t, "l").nodes["l"]
		laptop.Set(c.t, "laptop", "ready")
		errs, _ := syncBoth(c.t.Context(), c.nodes[member], laptop, gossip.SyncConfig{})
		awaitSync(c.t, errs)
	}
	for name, tt := range map[string]struct {
		cause func(c *holdCluster)
		want  error
	}{
		"healthy":             {cause: func(*holdCluster) {}},
		"failed member":       {cause: func(c *holdCluster) { c.net.Crash("c") }},
		"sync with this node": {cause: func(c *holdCluster) { syncOnce(c, "a") }},
		"sync with a peer":    {cause: func(c *holdCluster) { syncOnce(c, "b") }},
		"failure before the start": {cause: func(c *holdCluster) {
			c.net.Crash("c")
			time.Sleep(time.Minute)
			c.deploy("a")
		}},
		"slow member": {cause: func(c *holdCluster) {
			c.net.SetLink("a", "c", memnet.Faults{MinDelay: time.Hour})
			c.net.SetLink("b", "c", memnet.Faults{MinDelay: time.Hour})
		}},
		"no majority": {cause: func(c *holdCluster) { c.net.Partition([]string{"a"}) }, want: gossip.ErrQuota},
	} {
		for _, expires := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/expires=%t", name, expires), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					c := newHoldCluster(t, "abc")
					tt.cause(c)
					jobs := attachSmallQueue(t, c.nodes["a"])
					if err := runJobs(t, jobs, expires); !errors.Is(err, tt.want) {
						t.Fatalf("got %v, want %v", err, tt.want)
					}

					err := jobs.Set(t.Context(), "large", strings.Repeat("v", smallQuota))
					if !errors.Is(err, gossip.ErrQuota) {
						t.Errorf("with live data beyond the quota: got %v, want ErrQuota", err)
					}
				})
			})
		}
	}
}

// Once a member is back, no node is absent, but the held tombstones have yet to be collected.
func TestReturningMemberHasRoomInSmallQuota(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "abc")
		returning := attachSmallQueue(t, c.nodes["c"])
		c.net.Partition([]string{"c"})
		fixture.Must(t, runJobs(t, attachSmallQueue(t, c.nodes["a"]), false))

		c.net.Heal()
		fixture.Must(t, c.nodes["c"].Await(t.Context(), c.nodes["a"].Token()))
		fixture.Must(t, runJobs(t, returning, false))
	})
}

// A node that restarts attaches its spaces before it has found a majority.
func TestAttachWithoutMajorityHasRoomInSmallQuota(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "abc")
		c.net.Crash("c")
		fixture.Must(t, runJobs(t, attachSmallQueue(t, c.nodes["a"]), false))

		c.net.Partition([]string{"b"})
		time.Sleep(30 * time.Second)
		fixture.Must(t, attachSmallQueue(t, c.nodes["b"]).Set(t.Context(), "job", "queued"))
	})
}
