//go:build long || race

package group_test

import (
	"context"
	"slices"
	"testing"
	"time"
)

// Join waits while four groups are fetching, and leaves no copy behind if it gives up. A group that
// receives no data for half a second no longer counts as fetching.
func TestJoinWaitsForFetches(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, x := c.start("a"), c.start("b"), c.start("x")
		names := []string{"g1", "g2", "g3", "g4"}
		for _, name := range names {
			a.sync(name, stored)
			x.awaitMembers(name, "a+*")
		}
		a.crash()
		for _, name := range names {
			x.join(name, stored) // a live peer that has no data
			b.awaitMembers(name, "a* x+")
		}
		var waiting []*replica
		for _, name := range names {
			waiting = append(waiting, b.joinNow(name, stored))
		}
		_, err := b.Join(within(t, 400*time.Millisecond), "fifth", stored)
		wantError(t, "the fifth Join", err, context.DeadlineExceeded)
		if got := b.Stored(); !slices.Equal(got, names) {
			t.Fatalf("Stored = %q, want %q", got, names)
		}

		b.sync("fifth", stored)
		for _, r := range waiting {
			if r.Status().Synced {
				t.Errorf("%s is synced without its holder", r.Name())
			}
		}
	})
}
