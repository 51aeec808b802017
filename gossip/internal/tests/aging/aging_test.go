//go:build long

package aging

import (
	"flag"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

var (
	starts = flag.Int("starts", 45, "number of process starts after which the cluster is old")
	nodes  = flag.Int("nodes", 3, "size of the cluster, at least 3")
	seed   = flag.Uint64("seed", 1, "seed for the names and the choice of writers")
)

func TestMain(m *testing.M) {
	fixture.SkipSyncs()
	fixture.Main(m)
}

// The tests are not parallel, because they count the goroutines and the heap of the whole process.

// Each process has a new name and no Config.Dir, as in a Kubernetes Deployment.
func TestAgingWithNewNames(t *testing.T) {
	testAging(t, scenario{parts: true, workloads: allWorkloads()})
}

// Each process has the name and the directories of its predecessor, as in a StatefulSet.
func TestAgingWithStableNames(t *testing.T) {
	total := namedWorkload{"Counter", &totalLoad{}} // with new names, only counters with a TTL are bounded
	testAging(t, scenario{stable: true, parts: true, workloads: append(allWorkloads(), total)})
}

// Nothing awaits collection, so no cleanup can depend on the reports that tombstones cause.
func TestAgingWithoutDeletes(t *testing.T) {
	testAging(t, scenario{workloads: []namedWorkload{
		{"Map", &overwriteLoad{values: map[string]string{}}},
		{"Register", &registerLoad{}},
	}})
}

func testAging(t *testing.T, s scenario) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, s)
		young := c.measure()
		if s.stable {
			c.writeAndDeleteBulk()
		}
		c.age()
		old := c.measure()

		t.Log("\n" + table(young, old))
		for _, excess := range compare(young, old) {
			t.Error(excess)
		}
		for _, warning := range c.warnings.unexpected() {
			t.Error(warning)
		}
	})
}
