//go:build long || race

package group_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// An offsetClock is a wall clock that is wrong by a number of nanoseconds.
type offsetClock struct{ atomic.Int64 }

func (c *offsetClock) Shows(now time.Time) time.Time { return now.Add(time.Duration(c.Load())) }

// The creator of a group has a wrong clock, which then jumps. Values expire on time anyway.
func TestGroupUsesParentsTime(t *testing.T) {
	for _, offset := range []time.Duration{-time.Hour, 0, time.Hour} {
		inCluster(t, func(t *testing.T, c *cluster) {
			a, b, _, wrong := c.start("a"), c.start("b"), c.start("c"), new(offsetClock)
			wrong.Store(int64(offset))
			c.options = []fixture.Option{func(cfg *gossip.Config) { testhook.SetClock(cfg, wrong) }}
			first := c.start("wrong").sync("g", inMemory)
			fixture.Must(t, first.m.SetTTL(t.Context(), "first", "v", 5*time.Minute))
			wrong.Add(int64(2 * time.Hour))
			second := a.sync("g", inMemory)
			fixture.Must(t, second.m.SetTTL(t.Context(), "second", "v", 5*time.Minute))
			all := []*replica{first, second, b.sync("g", inMemory)}
			for _, want := range []map[string]string{{"first": "v", "second": "v"}, nil} {
				time.Sleep(3 * time.Minute)
				for _, r := range all {
					r.mustHave(want)
				}
			}
		})
	}
}

func TestGroupsIgnoreMaxCalls(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{func(cfg *gossip.Config) { cfg.MaxCalls = 1 }}
		a, b := c.start("a"), c.start("b")
		fixture.UseUpCalls(t, a.node)
		fixture.UseUpCalls(t, b.node)
		want := a.sync("g", inMemory).fill("k", 1)
		b.sync("g", inMemory).mustHave(want)
	})
}
