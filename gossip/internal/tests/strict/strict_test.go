//go:build long

package strict

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

var (
	firstSeed = flag.Int64("first", 1, "first seed")
	seeds     = flag.Int64("seeds", 0, "number of seeds for each profile (0 means a few)")
	showTrace = flag.Bool("trace", false, "print every event")
)

// coverage counts the runs in which each event occurred. It is safe for concurrent use.
type coverage struct {
	mu     sync.Mutex
	runs   int
	events map[string]int
}

// These events are counted in addition to those of the simulator.
const (
	collectionWhileAway = "collection while a node is away"
	writeAfterDelete    = "write after a delete"
	writeAfterExpiry    = "write after an expiry"
	expiryKept          = "write that keeps an expiry time"
	eventTruncated      = "log event truncated"
	lateWriteDeleted    = "delete by a node that lacks the last write"
	lateWriteShortened  = "life shortened by a node that lacks the last write"
	shortenedRenewed    = "renewal of a value that shortened its key's life"
	deployWhileAway     = "deploy while a node is away"
	briefReturn         = "return that is too brief to deliver the writes"

	bothSidesCollected = "collection on both sides of a partition"
	vanishedInRepair   = "server vanished during a repair"
	survivorInDebt     = "survivor in debt"
	removedValueOwed   = "removed value shown under a debt"
	survivorsCollect   = "survivors must collect"

	confirmed            = "Live confirmed"
	confirmedWithFailed  = "Live confirmed while a failed member lacked the writes"
	confirmedByFew       = "Live confirmed by no majority of all members"
	confirmedAfterSync   = "Live confirmed after waiting for the initial sync"
	blockedWhileOutvoted = "Live waited on the smaller side of a partition"
	blockedWhileAlone    = "Live waited on a node that was alone"
)

func (cov *coverage) add(c *cluster) {
	cov.mu.Lock()
	defer cov.mu.Unlock()
	cov.runs++
	for event := range c.counts {
		cov.events[event]++
	}
	for event, n := range c.Counts() {
		if n > 0 {
			cov.events[event]++
		}
	}
}

// check fails if a large sweep has missed what the swarm is meant to test.
func (cov *coverage) check(t *testing.T) {
	const minRuns = 100
	t.Logf("%d runs; runs with each event: %v", cov.runs, cov.events)
	isFiltered := cov.runs < len(profiles)*int(*seeds)
	if cov.runs < minRuns || isFiltered {
		return
	}
	if n := cov.events[collectionWhileAway]; 2*n <= cov.runs {
		t.Errorf("%d of %d runs collected while a node was away, want most", n, cov.runs)
	}
	for _, event := range []string{
		"retire", "replica vanished", "exclusion without a majority", "late attach", "update expired", "dead update removed",
		lateWriteDeleted, lateWriteShortened, shortenedRenewed, deployWhileAway, briefReturn,
		writeAfterDelete, writeAfterExpiry, expiryKept, eventTruncated,
		confirmed, confirmedWithFailed, confirmedByFew, confirmedAfterSync,
		blockedWhileOutvoted, blockedWhileAlone,
		bothSidesCollected, vanishedInRepair, survivorsCollect,
	} {
		if cov.events[event] == 0 {
			t.Errorf("no run had the event %q", event)
		}
	}
}

// sweep runs the seeds of a profile in parallel, and calls done after each run.
func sweep(t *testing.T, p profile, done func(*testing.T, *cluster)) {
	test := t.Name()
	for seed := *firstSeed; seed < *firstSeed+p.seeds(); seed++ {
		t.Run(fmt.Sprint(p.name, "-", seed), func(t *testing.T) {
			t.Parallel()
			var trace io.Writer
			if *showTrace {
				trace = os.Stdout
			}
			c, err := newCluster(p, seed, engine.Unsafe{}, trace)
			if err != nil {
				t.Fatal(err)
			}

			if err := c.run(); err != nil {
				t.Error(err)
			}
			done(t, c)
			if t.Failed() {
				t.Logf("replay: go test -tags long ./gossip/internal/tests/strict -run '%s$/^%s-' -first %d -seeds 1", test, p.name, seed)
			}
		})
	}
}

func TestStrictSwarm(t *testing.T) {
	cov := &coverage{events: map[string]int{}}
	t.Cleanup(func() { cov.check(t) })
	for _, p := range profiles {
		sweep(t, p, func(_ *testing.T, c *cluster) { cov.add(c) })
	}
}

// The rules also hold in clusters whose updates travel along broadcast trees.
func TestSparseSwarm(t *testing.T) {
	t.Parallel()
	sweep(t, sparse, func(t *testing.T, c *cluster) {
		if t.Failed() {
			return // the run has ended early
		}
		simulated := c.Counts()
		for _, event := range sparseEvents {
			if c.counts[event] == 0 && simulated[event] == 0 {
				t.Errorf("the run lacks the event %q", event)
			}
		}
	})
}

func breaksRule(err error) bool { return errors.Is(err, errWrong) || errors.Is(err, errDropped) }

// The rules catch engines that lose or restore data.
func TestStrictSwarmFindsDefects(t *testing.T) {
	const maxSeeds = 100
	for name, defect := range map[string]engine.Unsafe{
		"no horizon":                      {NoHorizon: true},
		"collection after a grace period": {Grace: time.Second},
		"no accounted vector":             {Unaccounted: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range int64(maxSeeds) {
				c, err := newCluster(profiles[0], seed, defect, nil)
				if err != nil {
					t.Fatal(err)
				}
				if breaksRule(c.run()) {
					t.Logf("seed %d found the defect", seed)
					return
				}
			}
			t.Errorf("%d runs did not find the defect", maxSeeds)
		})
	}
}

// The rules catch a client that keeps a key whose tombstone was collected while it was away.
func TestStrictSwarmFindsDefectWithClients(t *testing.T) {
	t.Parallel()
	const maxSeeds = 100
	p := profile{hasClients: true, faults: []fault{(*cluster).attachAll}} // only clients are ever away
	for seed := range int64(maxSeeds) {
		c, err := newCluster(p, seed, engine.Unsafe{Unaccounted: true}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if breaksRule(c.run()) {
			t.Logf("seed %d found the defect", seed)
			return
		}
	}
	t.Errorf("%d runs did not find the defect", maxSeeds)
}

// The first rule catches a late write that survives a delete, as it does without the reserve.
func TestStrictSwarmFindsForgottenDelete(t *testing.T) {
	t.Parallel()
	const maxSeeds = 100
	for seed := range int64(maxSeeds) {
		c, err := newCluster(lateWrites, seed, engine.Unsafe{MaxReserve: -1}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if errors.Is(c.run(), errWrong) {
			t.Logf("seed %d found the defect", seed)
			return
		}
	}
	t.Errorf("%d runs did not find the defect", maxSeeds)
}

// The second rule catches values that expire early, even if they would be gone by the end anyway.
func TestStrictSwarmFindsEarlyExpiry(t *testing.T) {
	t.Parallel()
	const maxSeeds = 100
	jumpUnannounced := func(c *cluster) {
		for _, n := range c.Nodes() {
			n.SetClock(c.elapsed())
		}
	}

	for seed := range int64(maxSeeds) {
		c, err := newCluster(profile{faults: []fault{jumpUnannounced}}, seed, engine.Unsafe{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if errors.Is(c.disturb(), errDropped) {
			return
		}
	}
	t.Errorf("%d runs did not find an early expiry", maxSeeds)
}
