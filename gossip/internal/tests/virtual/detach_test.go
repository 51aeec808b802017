package virtual

import (
	"errors"
	"log/slog"
	"maps"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A detached presence is no longer maintained, and the node's own space cannot be detached.
func TestDetachedPresence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log fixture.Log
		a := fixture.StartAlone(t, "a", func(c *gossip.Config) {
			c.RemoveAfter, c.Metadata = time.Minute, []byte("web")
			c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		var roles model.Presence[string]
		fixture.Must(t, a.Attach("roles", &roles))
		fixture.Must(t, roles.Set(t.Context(), "web"))
		fixture.Must(t, a.Detach("roles"))
		if err := a.Detach("gossip:metadata"); !errors.Is(err, gossip.ErrNotAttached) {
			t.Errorf("Detach of the node's own space = %v, want ErrNotAttached", err)
		}
		if got, metadata := maps.Collect(roles.All()), a.Members()[0].Metadata; len(got) > 0 || string(metadata) != "web" {
			t.Errorf("the presence has %v and the metadata is %q, want nothing and %q", got, metadata, "web")
		}
		time.Sleep(3 * time.Minute)
		if lines := log.Lines("maintenance failed"); len(lines) > 0 {
			t.Errorf("logged %q, want no failure", lines)
		}
	})
}
