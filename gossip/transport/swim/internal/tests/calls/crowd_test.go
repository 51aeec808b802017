//go:build long || race

package calls

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// Calls that wait for the node to learn of its members share one batch of changes.
func TestCrowdReturnsTogether(t *testing.T) {
	for name, call := range map[string]func(context.Context, *cluster) error{
		"Drain":             func(ctx context.Context, c *cluster) error { return c.a.Drain(ctx) },
		"RetireUnreachable": func(ctx context.Context, c *cluster) error { return errorOf(c.a.RetireUnreachable(ctx)) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(_ *testing.T, c *cluster) {
				c.runCrowd(100*time.Millisecond, func() { c.wantError(name, call(background, c), nil) })
			})
		})
	}
}

func TestCrowdReturnsByDeadline(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		c.silence()
		writeUnstored(c.a)
		ctx := c.limited()
		c.runCrowd(timeout, func() { c.wantError("Confirm", c.a.Confirm(ctx, gossip.Live), context.DeadlineExceeded) })
	})
}

// runCrowd calls f from many goroutines, and checks that all have returned within the limit.
func (c *cluster) runCrowd(limit time.Duration, f func()) {
	c.t.Helper()
	began := time.Now()
	var crowd sync.WaitGroup
	for range 1000 {
		crowd.Go(f)
	}
	crowd.Wait()

	if took := time.Since(began); took > limit {
		c.t.Errorf("the last call returned after %v, want at most %v", took, limit)
	}
}
