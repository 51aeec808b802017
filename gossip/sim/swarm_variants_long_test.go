//go:build long

package sim_test

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Each of these faults lasts long enough for some nodes to collect deletes that the others miss. No
// deleted value comes back, no write is lost, and in the end all nodes are clean and collect again.
func TestSwarmOfRecovery(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		run  scenario
	}{
		{"partitions", recovering((*swarm).shiftPartition, nil, engine.Unsafe{})},
		{"restarts", recovering((*swarm).restartInAnyOrder, &disks[0], engine.Unsafe{})},
		{"churn", recovering((*swarm).replaceUnderNewName, nil, engine.Unsafe{})},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			eachSeed(t, "recovery-seeds", *recoverySeeds, tt.run).expect(t, 2, "tombstone collected", "collection resumed")
		})
	}
}
