//go:build long

package cli

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
)

func TestLargeTransferRoundTrips(t *testing.T) {
	checkRoundTrips(t, []roundTripCase{
		{"small keys", fastLine, 100_000, 5, nil, 10, 1},
		{"large values", fastLine, 20, api.MaxValue, nil, 7, 4},
		{"slow line", 8000, 2, api.MaxValue, nil, 3, 1},
		{"proxy with a limit", fastLine, 80, 100_000, limitBodies, 20, 3},
	})
}
