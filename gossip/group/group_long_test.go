//go:build long || race

// CI runs these tests only with the race detector.

package group_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func TestAllLeaveAtOnce(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		all := []*replica{c.start("a").sync("g", cfg), c.start("b").sync("g", cfg), c.start("c").sync("g", cfg)}
		want := all[0].fill("k", 100)
		leave := func(rs []*replica) (remaining []*replica) {
			var calls []func() error
			for _, r := range rs {
				calls = append(calls, func() error { return r.Leave(within(t, time.Minute)) })
			}
			for i, err := range concurrently(calls...) {
				if err != nil {
					if !errors.Is(err, gossip.ErrNotHandedOver) && !errors.Is(err, group.ErrLastMember) {
						t.Errorf("Leave returns %v", err)
					}
					remaining = append(remaining, rs[i])
				}
			}
			return remaining
		}
		remaining := leave(all)
		if len(remaining) == 0 {
			t.Fatal("all copies are gone")
		}
		c.start("d").sync("g", cfg).mustHave(want)
		time.Sleep(time.Second)
		if remaining = leave(remaining); len(remaining) > 0 {
			t.Errorf("%d members cannot leave, although another has joined", len(remaining))
		}
	})
}

// A stale copy does not bring back keys whose tombstones were collected, even after all others have left.
func TestDeletesStayDeleted(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		cfg := stored
		fixture.NoReserve(&cfg.Node)
		a, b, x := c.start("a").sync("g", cfg), c.start("b").sync("g", cfg), c.start("x")
		want := a.fill("k", 100)
		stale := x.sync("g", cfg)
		fixture.Must(t, stale.Close())
		for i := range 50 {
			delete(want, fmt.Sprint("k", i))
			fixture.Must(t, a.m.Delete(t.Context(), fmt.Sprint("k", i)))
		}
		fixture.Eventually(t, 30*time.Minute, "a and b collect", func() bool {
			return a.Status().Spaces[0].Tombstones+b.Status().Spaces[0].Tombstones == 0
		})
		fixture.Must(t, b.Leave(within(t, time.Minute)))
		stale = x.join("g", cfg)
		fixture.Eventually(t, time.Minute, "a has a peer", func() bool { return a.Status().Peers == 1 })
		fixture.Must(t, a.Leave(within(t, time.Minute)))
		stale.mustHave(want)
	})
}
