package engine_test

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A random cluster with loss, duplication, reordering, tiny budgets, and concurrent overwrites
// keeps every invariant and converges.
func TestRandomRuns(t *testing.T) {
	t.Parallel()
	sometimes := map[string]uint64{}
	for seed := range randomSeeds {
		w := newWorld(t, seed, 0, engine.Config{})
		cfg := engine.Config{
			Budget:      []int{1, 200, 1000, 0}[w.rng.Intn(4)],
			MaxDatagram: []int{512, 1400}[w.rng.Intn(2)],
			MaxUpdate:   2000,
			MaxStream:   []int{2512, 8000}[w.rng.Intn(2)],
		}
		w.cfg = cfg
		w.spaces = []string{"a", "b"}[:1+w.rng.Intn(2)]
		for i := range 2 + w.rng.Intn(6) {
			w.add(fmt.Sprintf("n%d", i))
		}
		w.announce()
		w.faults = faults{loss: 0.3 * w.rng.Float64(), duplicate: 0.3, delay: time.Duration(w.rng.Intn(200)) * time.Millisecond, keep: true}
		dirty := uint64(0)
		for range 60 {
			n := w.nodes[w.rng.Intn(len(w.nodes))]
			key := fmt.Sprint("k", w.rng.Intn(6))
			value := strings.Repeat("v", w.rng.Intn(300)) // an empty value is a delete
			w.mustWrite(n, w.spaces[w.rng.Intn(len(w.spaces))], key, value)
			w.run(time.Duration(w.rng.Intn(300)) * time.Millisecond)
			for _, n := range w.nodes {
				if !n.e.Clean() {
					dirty++
				}
			}
		}
		w.converge(5 * time.Minute)
		w.replay()
		for _, n := range w.nodes {
			s := n.e.Stats()
			sometimes["open hole applied"] += s.OpenHoles
			sometimes["batch refused"] += s.BatchesRefused
			sometimes["pull sent"] += s.Pulls
			sometimes["equal exchange"] += s.Exchanges.Equal
			sometimes["partial exchange"] += s.Exchanges.Partial
			sometimes["timeout"] += s.Exchanges.Timeout
			sometimes["redundant update"] += s.UpdatesRedundant
			if s.Mismatches+s.Forks+s.Epochs > 0 {
				t.Fatalf("seed %d: %s counted %+v without any damage", seed, n.name, s)
			}
		}
		sometimes["dirty node"] += dirty
	}
	t.Log(sometimes)
	for desc, n := range sometimes {
		if n == 0 && *firstSeed == 0 && (*seeds >= 100 || desc != "batch refused") { // other seeds may miss it by chance
			t.Errorf("never happened: %s", desc)
		}
	}
}

// Twenty nodes that write 50 updates each converge within the bound of I10, counted from the last
// write.
func TestTwentyNodes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 20, engine.Config{MinInterval: time.Second, MaxInterval: time.Second})
	for i := range 10 {
		for j, n := range w.nodes {
			var drafts []model.Draft
			for k := 5 * i; k < 5*i+5; k++ {
				drafts = append(drafts, draft(fmt.Sprintf("k%d", (k*7+j)%200), fmt.Sprintf("v%d-%d", k, j)))
			}
			w.mustWriteDrafts(n, "s", drafts...)
		}
		w.run(250 * time.Millisecond)
	}
	took := w.converge(time.Minute)
	rounds := took.Seconds()
	if bound := 4*math.Log(20) + 10; rounds > bound {
		t.Errorf("converged after %.1f rounds, want at most %.1f (I10)", rounds, bound)
	}
	t.Logf("equal %.1f rounds after the last write", rounds)
}

// The same seed produces the same trace, byte for byte.
func TestDeterministic(t *testing.T) {
	t.Parallel()
	run := func() string {
		w := newWorld(t, 7, 5, engine.Config{Budget: 300})
		w.faults = faults{loss: 0.1, duplicate: 0.1, delay: 50 * time.Millisecond}
		w.trace = &strings.Builder{}
		for i := range 30 {
			w.mustWrite(w.nodes[w.rng.Intn(5)], "s", fmt.Sprint("k", i%7), fmt.Sprint(i))
			w.run(100 * time.Millisecond)
		}
		w.converge(time.Minute)
		return w.trace.String()
	}
	a, b := run(), run()
	if a != b {
		t.Fatal("two runs of one seed differ")
	}
	if len(a) == 0 {
		t.Fatal("nothing was sent")
	}
}

// With a network delay of one millisecond, a write reaches all nodes long before the next regular
// round.
func TestWriteSpreadsBeforeNextRound(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, 8, engine.Config{})
	w.faults.delay = time.Millisecond
	w.run(20 * time.Second) // idle: rounds are rare now
	for _, n := range w.nodes {
		if gap := n.e.Next().Sub(w.now); gap > 4*time.Second {
			t.Fatalf("%s: next round in %v, want at most 4s", n.name, gap)
		}
	}
	w.mustWrite(w.nodes[0], "s", "k", "v")
	if took := w.converge(10 * time.Second); took > 500*time.Millisecond {
		t.Errorf("one write took %v, want at most 500ms", took)
	} else {
		t.Logf("one write took %v", took)
	}
}
