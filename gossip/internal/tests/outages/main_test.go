//go:build long || race

package outages

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

var (
	first = flag.Uint64("first", 1, "the first seed")
	seeds = flag.Uint64("seeds", 1, "the number of seeds for each scenario")
	trace = flag.Bool("trace", false, "print the nodes' logs")
)

func TestMain(m *testing.M) {
	fixture.SkipSyncs()
	fixture.Main(m)
}

// A scenario is a cluster, its workloads, and the faults that it suffers.
type scenario struct {
	name      string
	setup     setup
	workloads []workload // all write to the same maps
	past      past
	script    func(*run)
}

// A past is what the client does before the script starts. It matters because nodes send reports only while they have
// something to collect, so after a quiet period they know less about a node that is then cut off.
type past struct {
	busy  time.Duration // the client creates keys
	quiet time.Duration // then it only finishes their plans
}

var (
	busy   = past{busy: 20 * time.Second}
	unused = past{quiet: 20 * time.Second}
	lull   = past{busy: 20 * time.Second, quiet: removeAfter}
)

// A run is one execution of a scenario. All of its parts belong to the test's goroutine.
type run struct {
	t       *testing.T
	rand    *rand.Rand
	cluster *cluster
	client  *client
	oracle  *oracle
}

// playAll plays each scenario with each seed.
func playAll(t *testing.T, scenarios []scenario) {
	for _, s := range scenarios {
		for seed := *first; seed < *first+*seeds; seed++ {
			t.Run(fmt.Sprintf("%s/%d", s.name, seed), func(t *testing.T) { play(t, s, seed) })
		}
	}
}

// play plays one scenario, and checks the cluster at its end.
func play(t *testing.T, s scenario, seed uint64) {
	t.Parallel()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("replay: go test -tags long,soak ./gossip/internal/tests/outages -run %s -first %d", t.Name(), seed)
		}
	})
	bubble.Test(t, func(t *testing.T) {
		r := &run{t: t, rand: rand.New(rand.NewPCG(seed, 0)), oracle: newOracle()}
		r.cluster = newCluster(t, s.setup, seed)
		r.client = newClient(t, r.cluster, r.oracle, s.workloads, seed)
		r.logf("%+v, workloads %v, busy for %v, quiet for %v", s.setup, s.workloads, s.past.busy, s.past.quiet)
		for range s.setup.nodes {
			r.add()
		}
		r.client.creating = true
		r.client.serve(s.past.busy)
		r.client.creating = false
		r.client.serve(s.past.quiet)
		s.script(r)
		r.settle()
	})
}

// logf logs an event with its virtual time.
func (r *run) logf(format string, args ...any) {
	r.t.Helper()
	r.t.Logf("%s %s", timestamp(time.Now()), fmt.Sprintf(format, args...))
}

// timestamp formats a virtual time. A bubble starts at midnight UTC.
func timestamp(t time.Time) string { return t.UTC().Format("15:04:05.0") }

// between returns a random duration from lo to hi, in whole ticks above lo.
func between(r *rand.Rand, lo, hi time.Duration) time.Duration {
	return lo + time.Duration(r.Int64N(int64((hi-lo)/tick)+1)*int64(tick))
}

// pick returns a random element.
func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }
