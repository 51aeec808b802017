//go:build long || race

package group_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// Without any logger, the warnings of a group reach slog.Default, and its other lines don't.
func TestDefaultLog(t *testing.T) {
	log := fixture.CaptureDefaultLog(t)
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a"), c.start("b")
		a.sync("g", inMemory).await(b.sync("g", inMemory).fill("k", 1))
		b.crash()
		time.Sleep(5 * time.Minute)

		if !log.Has("group=g")() || log.Has("level=INFO")() {
			t.Errorf("got this log, want only warnings, including one of the group:\n%s", log)
		}
	})
}
