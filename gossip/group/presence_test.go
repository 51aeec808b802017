//go:build long || race

package group_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A node that joins a group again has no presence values, although its process is the same.
func TestPresenceEndsWithTheRun(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		a, b := c.start("a"), c.start("b")
		replicas := []*replica{a.sync("g", cfg), b.sync("g", cfg)}
		var roles [2]model.Presence[string]
		var entries [2]model.PresenceMap[string]
		for i, r := range replicas {
			fixture.Must(t, r.Attach("roles", &roles[i]))
			fixture.Must(t, r.Attach("entries", &entries[i]))
		}
		fixture.Must(t, roles[1].Set(t.Context(), "v"))
		fixture.Must(t, entries[1].Set(t.Context(), "k", "v"))
		shown := func() int { return roles[0].Len() + entries[0].Len() }
		fixture.Eventually(t, time.Minute, "a shows the values of b", func() bool { return shown() == 2 })
		fixture.Must(t, replicas[1].Close())
		b.sync("g", cfg)
		time.Sleep(5 * time.Second)
		if n := shown(); n != 0 {
			t.Errorf("a shows %d values of b's earlier run, want 0", n)
		}
	})
}
