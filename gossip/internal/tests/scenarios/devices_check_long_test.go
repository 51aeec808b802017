//go:build long

package scenarios

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// startChecking starts a server that has collected a delete, so that its streams are checked.
func startChecking(t *testing.T, cfg gossip.Config) *node {
	t.Helper()
	server := startAll(t, nil, cfg, "server")[0]
	fixture.Must(t, server.data.Set(t.Context(), "gone", 1))
	fixture.Must(t, server.data.Delete(t.Context(), "gone"))
	awaitCollection(t, server)
	return server
}

// wantShortVisit polls over a slow line, after one write on the server.
func wantShortVisit(t *testing.T, server, device *node) {
	t.Helper()
	time.Sleep(time.Minute)
	fixture.Must(t, server.data.Set(t.Context(), "news", 1))

	const limit = 4 * time.Second
	line := deviceLine{rtt: 80 * time.Millisecond, rate: 10_000}
	if got := line.poll(t, server, device); got.took > limit {
		t.Errorf("the visit took %v and %d bytes, want at most %v", got.took, got.bytes, limit)
	}
}

func TestVisitWithManySpacesIsShort(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := startChecking(t, gossip.Config{})
		device := startOffline(t, "device")
		for i := range 400 {
			var here, there model.Map[int]
			fixture.Must(t, server.Attach(fmt.Sprint(i), &here))
			fixture.Must(t, device.Attach(fmt.Sprint(i), &there))
			fixture.Must(t, here.SetTTL(t.Context(), "key", i, time.Hour))
		}
		mobileLine.poll(t, server, device)

		wantShortVisit(t, server, device)
	})
}

// The device only relays a space, so it keeps the overwritten values until it has trimmed them.
func TestVisitDoesNotWaitForTrim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const keys = 10_000
		server := startChecking(t, gossip.Config{})
		device := startOffline(t, "device")
		var relayed model.Map[int]
		fixture.Must(t, server.Attach("relayed", &relayed))
		for i := range keys {
			fixture.Must(t, relayed.Set(t.Context(), fmt.Sprint(i), i))
		}
		mobileLine.poll(t, server, device)

		for round := range 3 {
			for i := round; i < keys; i += 70 {
				fixture.Must(t, relayed.Set(t.Context(), fmt.Sprint(i), -1))
			}
			wantShortVisit(t, server, device)
		}
	})
}
