//go:build long || race

package group_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// slowRounds makes a long handoff cheap to simulate.
func slowRounds(cfg group.Config) group.Config {
	cfg.Node.MinInterval = 200 * time.Millisecond
	return cfg
}

func wantTimeout(t *testing.T, err error, cause string) {
	t.Helper()
	wantError(t, "the call", err, gossip.ErrNotHandedOver, context.DeadlineExceeded)
	if !strings.Contains(err.Error(), cause) || errors.Is(err, group.ErrLastMember) {
		t.Errorf("the call returns %q, want the cause %q", err, cause)
	}
}

func TestLeavingMembersWaitForReplacement(t *testing.T) {
	for name, stop := range map[string]func(*host, context.Context) error{
		"Decommission": func(h *host, ctx context.Context) error { return h.node.Decommission(ctx) },
		"Group.Leave":  func(h *host, ctx context.Context) error { return h.Group("g").Leave(ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.net.SetFaults(delayOf(time.Millisecond))
				var log fixture.Log
				a := c.start("a", func(cfg *group.HostConfig) { cfg.Logger = log.Logger() })
				b := c.start("b")
				spare := c.start("spare")
				want := a.sync("g", slowRounds(stored)).fill("k", 1)
				b.sync("g", slowRounds(stored))
				a.awaitMembers("g", "a+* b+*")
				results := make(chan error, 2)
				stopBoth := func() {
					ctx := within(t, 20*time.Second)
					go func() { results <- stop(a, ctx) }()
					go func() { results <- stop(b, ctx) }()
				}

				stopBoth()
				fixture.Eventually(t, 6*time.Second, "the cause is logged", log.Has("leaving too"))
				wantTimeout(t, <-results, "leaving too")
				wantTimeout(t, <-results, "leaving too")

				stopBoth()
				time.Sleep(12 * time.Second)
				replacement := spare.sync("g", stored)
				fixture.Must(t, errors.Join(<-results, <-results))
				replacement.mustHave(want)
			})
		})
	}
}

func TestLeaveWaitsForStalledMember(t *testing.T) {
	for _, recovers := range []bool{true, false} {
		inCluster(t, func(t *testing.T, c *cluster) {
			var log fixture.Log
			a := c.start("a", func(cfg *group.HostConfig) { cfg.Logger = log.Logger() })
			b := c.start("b")
			r := a.sync("g", slowRounds(inMemory))
			other := b.sync("g", inMemory)
			resume := other.DropMessages()
			want := r.fill("k", 1)
			if recovers {
				time.AfterFunc(80*time.Second, resume)
			}
			err := a.node.Leave(within(t, 2*time.Minute))
			if recovers {
				fixture.Must(t, err)
				other.mustHave(want)
			} else {
				wantTimeout(t, err, "progress")
			}
			if got := log.Lines("keeps waiting"); len(got) != 1 {
				t.Errorf("got the warnings %q, want one", got)
			}
			b.awaitMembers("g", "b+*")
		})
	}
}

func TestCopyWithoutRiskAwaitsNoDeadline(t *testing.T) {
	for name, tt := range map[string]struct {
		cfg  group.Config
		stop func(*host, context.Context) error
	}{
		"stored":  {stored, func(h *host, ctx context.Context) error { return h.node.Leave(ctx) }},
		"dropped": {inMemory, func(h *host, ctx context.Context) error { return h.Group("g").Drop(ctx) }},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a := c.start("a")
				r := a.sync("g", slowRounds(tt.cfg))
				c.start("b").sync("g", tt.cfg).DropMessages()
				r.fill("k", 1)
				ctx := within(t, 2*time.Minute)
				err := tt.stop(a, ctx)
				fixture.Must(t, errors.Join(err, ctx.Err()))
			})
		})
	}
}
