//go:build long || race

package group_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestPresenceWithoutIncarnations(t *testing.T) {
	for name, anonymous := range fixture.WithoutIncarnations() {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.options = append(c.options, anonymous)
				var a, b model.Presence[string]
				fixture.Must(t, c.start("a").sync("g", inMemory).Attach("roles", &a))
				fixture.Must(t, c.start("b").sync("g", inMemory).Attach("roles", &b))
				fixture.Must(t, a.Set(t.Context(), "web"))
				fixture.Eventually(t, time.Minute, "b shows the value of a", func() bool { return b.Len() == 1 })
			})
		})
	}
}
