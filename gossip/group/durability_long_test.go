//go:build long || race

// CI runs these tests only with the race detector.

package group_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// Two holders that leave together must not count on each other, even if a new member has their data.
func TestLastHoldersLeaveTogether(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, newcomer := c.start("a").sync("g", stored), c.start("b").sync("g", stored), c.start("c")
		want := a.fill("k", 10)
		fixture.Must(t, os.MkdirAll(filepath.Join(c.dirs["c"], "g-g", "holder"), 0o700)) // the marker cannot be written
		newcomer.sync("g", stored).await(want)
		newcomer.awaitMembers("g", "a+* b+* c+")

		errs := concurrently(
			func() error { return a.Leave(within(t, time.Minute)) },
			func() error { return b.Leave(within(t, time.Minute)) },
		)
		if errs[0] == nil && errs[1] == nil {
			t.Error("both holders have left, and the group has none")
		}
	})
}
