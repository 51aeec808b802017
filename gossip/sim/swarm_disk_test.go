package sim_test

import (
	"flag"
	"io"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

var diskSeeds = flag.Int("disk-seeds", 3, "how many seeds the swarm tries with disks")

// disks are what seeds draw from.
var disks = []sim.Disk{
	{Lag: 4},              // own writes are synced
	{Late: true, Lag: 20}, // all is synced late
	{Lag: 4, Old: 3},      // some restarts are from an old copy
}

// Nodes that restart from a store on a disk, which may have lost what was not synced, or from
// an old copy of it: every invariant holds all the same.
func TestSwarmOfDisks(t *testing.T) {
	t.Parallel()
	eachSeed(t, "disk-seeds", *diskSeeds, withDisks).expect(t, 30, "restart with state", "restart from an old copy", "snapshot of a store")
}

// withDisks is the scenario of the basic swarm on one of the disks.
func withDisks(seed int64, trace io.Writer) (*swarm, error) {
	return weakness{disk: &disks[seed%int64(len(disks))]}.run(seed, trace)
}
