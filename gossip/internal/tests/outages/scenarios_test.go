//go:build long || race

package outages

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

func TestOutages(t *testing.T) {
	testutil.SkipIfShort(t)
	playAll(t, []scenario{
		{
			name:      "others-restart-from-disk",
			setup:     setup{nodes: 3, stored: true},
			workloads: []workload{queue},
			past:      unused,
			script:    func(r *run) { r.outage(r.oldest(1), 3*time.Minute, wait(20*time.Second), restartOthers(leave)) },
		},
	})
}
