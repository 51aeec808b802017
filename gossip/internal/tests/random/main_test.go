//go:build long

package random

import (
	"flag"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

var (
	profileFlag = flag.String("profile", "", "run only the profile with this `name` (default all)")
	firstFlag   = flag.Int64("first", 1, "first seed")
	seedsFlag   = flag.Int64("seeds", 1, "number of seeds for each profile")
	roundsFlag  = flag.Int("rounds", 4, "number of faults in each run")
	spaceFlag   = flag.String("space", "", "write only to the space with this `name` (by default, the seed chooses spaces)")
	limitFlag   = flag.Duration("limit", 0, "start no further run after this much real time (0 means no limit)")
	traceFlag   = flag.Bool("trace", false, "print every write, fault, and finding")
)

func TestMain(m *testing.M) {
	fixture.SkipSyncs()
	fixture.Main(m)
}

func TestRandomNodes(t *testing.T) {
	selected := profiles
	if *profileFlag != "" {
		selected = []profile{profileNamed(t, *profileFlag)}
	}
	workers := runtime.GOMAXPROCS(0)
	if *traceFlag {
		workers = 1 // traces must not interleave
	}
	var (
		begin   = time.Now()
		slots   = make(chan struct{}, workers)
		running sync.WaitGroup
		totals  = summary{failed: map[kind]int{}, excused: map[exception]int{}}
	)
	inTime := func() bool { return *limitFlag == 0 || time.Since(begin) < *limitFlag }
	for seed := *firstFlag; seed < *firstFlag+*seedsFlag && inTime(); seed++ {
		for _, p := range selected {
			if slots <- struct{}{}; !inTime() {
				<-slots
				break
			}
			running.Go(func() {
				defer func() { <-slots }()
				t.Run(fmt.Sprint(p.name, "-", seed), func(t *testing.T) { totals.add(runAndReport(t, p, seed)) })
			})
		}
	}
	running.Wait()
	t.Logf("%d runs; runs with each failure: %v; with each exception: %v", totals.runs, totals.failed, totals.excused)
}

// runAndReport plays one run, and fails t with the first finding of each kind.
func runAndReport(t *testing.T, p profile, seed int64) *report {
	p.rounds = *roundsFlag
	flags := fmt.Sprintf("-profile %s -rounds %d -first %d", p.name, p.rounds, seed)
	if *spaceFlag != "" {
		p.space, flags = spaceNamed(t, *spaceFlag), flags+" -space "+*spaceFlag
	}
	defer func() {
		if t.Failed() {
			t.Logf("replay: go test -tags long ./gossip/internal/tests/random -run TestRandomNodes %s -args -trace", flags)
		}
	}()
	found := play(t, p, seed, hooks{})
	for _, k := range slices.Sorted(maps.Keys(found.failures)) {
		t.Errorf("%s: %s", k, found.failures[k])
	}
	return found
}

// play plays one run in virtual time, and returns its findings.
func play(t *testing.T, p profile, seed int64, h hooks) *report {
	found, dir := newReport(*traceFlag), t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, p, seed, dir, h, found)
		defer c.close()
		c.play()
	})
	return found
}

// A summary counts the runs that had each kind of finding.
type summary struct {
	mu      sync.Mutex
	runs    int
	failed  map[kind]int
	excused map[exception]int
}

func (s *summary) add(r *report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs++
	for k := range r.failures {
		s.failed[k]++
	}
	for e := range r.excused {
		s.excused[e]++
	}
}
