//go:build system && linux

// Package faults runs clusters of real kv processes through kills, pauses, restarts, replacements, and
// partitions, and checks what their clients saw:
//
//	go test -tags system ./examples/kv/e2e/faults -run TestFaults -first 7 -rounds 3 -v
//
// The package imports nothing from the library, and knows kv only by its flags, signals, and HTTP API.
// The seed determines the schedule of faults, but not the timing of the processes, so a replay may
// take several attempts.
//
// It needs Linux, ip from iproute2, nsenter, and either root or unprivileged user namespaces. All
// traffic stays in network namespaces that disappear with the test.
package faults

import (
	"flag"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

var (
	first  = flag.Uint64("first", 1, "the first `seed`")
	seeds  = flag.Uint64("seeds", 1, "the `number` of seeds that TestFaults runs")
	rounds = flag.Int("rounds", 1, "the `number` of rounds in a schedule; each has every kind of fault")
)

// root is the path of the repository.
const root = "../../../.."

func TestMain(m *testing.M) {
	proctest.IsolatedMain(m, func(dir string) error { return proctest.Build(root, dir, "./examples/kv") })
}

func TestFaults(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			// With the reserve, a daemon that has missed deletes rarely needs a resync.
			kv, required := filepath.Join(proctest.PreparedDir(), "kv"), mustOccur
			if seed%2 == 1 {
				kv = noReserve.build(t)
				required = append([]string{resynced}, mustOccur...)
			}

			c := newCluster(t, kv, seed,
				fmt.Sprintf("go test -tags system ./examples/kv/e2e/faults -run TestFaults -timeout 0 -first %d -rounds %d", seed, *rounds))
			if violations := c.run(newSchedule(seed, *rounds)); len(violations) > 0 {
				t.Fatal(describe(violations))
			}
			counts := c.counts()
			t.Log(counts)
			for _, name := range required {
				if counts[name] == 0 {
					t.Errorf("the run had no %s", name)
				}
			}
		})
	}
}

// mustOccur lists the events without which a run proves too little.
var mustOccur = []string{
	string(partition), string(kill), string(stop), string(pause), string(replace),
	collectedInPartition, confirmedPut, confirmedDelete, observedDelete,
}
