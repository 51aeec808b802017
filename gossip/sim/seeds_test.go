package sim_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
)

var update = flag.Bool("update", false, "replace the stale seeds in "+seedsFile)

// seedsFile records, by name, the seeds that reach the scenarios of mutants and regressions.
const seedsFile = "testdata/seeds.json"

// maxSearch is how many seeds a search for a scenario tries.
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

// seed returns the seed recorded under name, or fallback if there is none.
func (r *seedRecord) seed(name string, fallback int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if seed, ok := r.seeds[name]; ok {
		return seed
	}
	return fallback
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
