package e2e

import (
	"net/http"
	"strings"
	"testing"
)

// A daemon logs that it is ready, or serves alone, only once /readyz succeeds.
func TestReadinessIsLogged(t *testing.T) {
	t.Parallel()
	first := startDaemon(t, "a")
	first.AwaitLine("ready: serving alone")
	first.mustDo("GET", "/readyz", nil)

	second := startDaemon(t, "b", "-join", first.gossip)
	second.AwaitLine("ready: caught up with the cluster")
	second.mustDo("GET", "/readyz", nil)

	stranger := startDaemon(t, "c", "-join", first.gossip, "-cluster", "other")
	stranger.AwaitLine("cannot join the cluster")
	if status, body, err := stranger.do("GET", "/readyz", nil); status != http.StatusServiceUnavailable {
		t.Errorf("/readyz with a seed of another cluster: got %d %q, %v, want status 503", status, body, err)
	}
	if log := stranger.Stderr.String(); strings.Contains(log, "ready:") || strings.Contains(log, "serving alone") {
		t.Errorf("a daemon that is not ready logs that it serves:\n%s", log)
	}
}
