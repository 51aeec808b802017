//go:build long || race

package group_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A memberExit is one way for a member to leave its group.
type memberExit struct {
	name      string
	keepsData bool
	call      func(context.Context, *host, *replica) error
}

// A member that joins while all others leave becomes synced: with all data if it is in time, and
// otherwise with none.
func TestJoinWhileAllLeave(t *testing.T) {
	for _, exit := range []memberExit{
		{"Drop", false, func(ctx context.Context, _ *host, r *replica) error { return r.Drop(ctx) }},
		{"Leave", true, func(ctx context.Context, _ *host, r *replica) error { return r.Leave(ctx) }},
		{"parent's Leave", false, func(ctx context.Context, h *host, _ *replica) error { return h.node.Leave(ctx) }},
		{"parent's Decommission", true, func(ctx context.Context, h *host, _ *replica) error { return h.node.Decommission(ctx) }},
	} {
		step := 30 * time.Millisecond
		if exit.name == "Drop" { // it waits for no successor, so the exact time matters most
			step = 2 * time.Millisecond
		}
		for delay := time.Duration(0); delay <= 150*time.Millisecond; delay += step {
			t.Run(fmt.Sprint(exit.name, "/", delay), func(t *testing.T) {
				inCluster(t, func(t *testing.T, c *cluster) { joinWhileAllLeave(t, c, exit, delay) })
			})
		}
	}
}

func joinWhileAllLeave(t *testing.T, c *cluster, exit memberExit, delay time.Duration) {
	old := []*host{c.start("a"), c.start("b")}
	newcomer := c.start("c")
	var copies []*replica
	for _, h := range old {
		copies = append(copies, h.sync("g", inMemory))
	}
	want := copies[0].fill("k", 10)
	time.Sleep(3 * time.Second)

	ctx := within(t, time.Minute)
	var leaving sync.WaitGroup
	defer leaving.Wait()
	for i, h := range old {
		leaving.Go(func() {
			if err := exit.call(ctx, h, copies[i]); err != nil && exit.keepsData {
				t.Errorf("%s on %s: %v", exit.name, h.name, err)
			}
		})
	}

	time.Sleep(delay)
	r := newcomer.joinNow("g", inMemory)
	fixture.Must(t, r.Synced(ctx))
	got := r.m.Len()
	leaving.Wait()

	dataSurvived := exit.keepsData || r.m.Len() > 0
	if dataSurvived && got != len(want) {
		t.Errorf("Synced returned nil with %d keys, want %d", got, len(want))
	}
}
