package sim_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// mutant is a swarm with a deliberate defect.
type mutant struct {
	name      string // part of its key in seedsFile
	run       scenario
	invariant string // the invariant that it must violate; "" accepts any
}

// find checks that some seed exposes the defect as a violation. It tries the recorded seed first,
// and searches if that one no longer works. Any other error, such as one in the setup, fails the test.
func (m mutant) find(t *testing.T) {
	t.Parallel()
	exposes := func(seed int64) bool {
		_, err := m.run(seed, nil)
		v, ok := errors.AsType[*sim.Violation](err)
		if err != nil && !ok {
			t.Fatalf("seed %d: got %v, want a violation", seed, err)
		}
		if ok {
			t.Logf("%.300v", v)
		}
		return ok && (m.invariant == "" || v.Invariant == m.invariant)
	}
	name := "mutant/" + m.name
	if exposes(recorded.seed(name)) {
		return
	}
	for seed := range int64(maxSearch) {
		if exposes(seed) {
			t.Log("the recorded seed is stale; -update records this one")
			recorded.set(t, name, seed)
			return
		}
	}
	t.Errorf("no violation within %d seeds", maxSearch)
}

var update = flag.Bool("update", false, "replace the stale seeds in "+seedsFile)

// seedsFile records, by name, the seeds that reach the scenarios of mutants.
const seedsFile = "testdata/seeds.json"

// maxSearch limits the number of seeds tried in a search for a scenario.
const maxSearch = 1000

var recorded seedRecord

// seedRecord is the content of seedsFile. It is safe for concurrent use.
type seedRecord struct {
	mu    sync.Mutex
	seeds map[string]int64
}

func (r *seedRecord) load() error {
	b, err := os.ReadFile(seedsFile)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, &r.seeds); err != nil {
		return fmt.Errorf("%s: %w", seedsFile, err)
	}
	return nil
}

// seed returns the seed recorded under name, or 0 if there is none.
func (r *seedRecord) seed(name string) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.seeds[name]
}

// set records a seed, if -update was given.
func (r *seedRecord) set(t *testing.T, name string, seed int64) {
	if !*update {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seeds[name] = seed
	b, err := json.MarshalIndent(r.seeds, "", "\t")
	if err == nil {
		err = os.WriteFile(seedsFile, append(b, '\n'), 0o644)
	}
	if err != nil {
		t.Error(err)
	}
}
