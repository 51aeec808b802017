//go:build long || race

package group_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The last member of a group has nobody to hand off to, but its presence values end with it anyway.
func TestLeaveReportsNoLostPresence(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		a := c.start("a")
		c.start("b")
		var entries model.PresenceMap[string]
		fixture.Must(t, a.sync("g", cfg).Attach("entries", &entries))
		fixture.Must(t, entries.Set(t.Context(), "k", "v"))
		time.Sleep(5 * time.Second)
		fixture.Must(t, a.node.Leave(t.Context()))
	})
}
