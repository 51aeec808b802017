package sim_test

import (
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// What the swarm is worth: with any one rule taken away it finds a violation. A reset of one
// replica only, and collection in a minority, do harm too rarely to be found by chance:
// TestDeletedValueReturnsWithout leads there.
func TestSwarmFindsWeakEngines(t *testing.T) {
	t.Parallel()
	for _, m := range []mutant{
		{"no horizon", weakness{unsafe: engine.Unsafe{Classic: true}}.run, ""},
		{"sender's horizon ignored", weakness{unsafe: engine.Unsafe{NoInherit: true}}.run, "I5"},
		{"no gap check", weakness{tamper: bridgeGaps}.run, ""},
		{"order within a replica broken", weakness{tamper: skipUpdates}.run, ""},
		{"collection after a grace period", weakness{unsafe: engine.Unsafe{Grace: time.Second}}.run, ""},
		{"no accounted vector", recovering((*swarm).shift, nil, engine.Unsafe{Unaccounted: true}), "I7"},
		{"clock of updates alone", weakness{unsafe: engine.Unsafe{OwnClock: true}}.run, ""},
		{"state hashes compared though dirty", weakness{tamper: hideExceptions}.run, ""},
	} {
		t.Run(m.name, m.find)
	}
}

// mutant is a swarm with a deliberate defect.
type mutant struct {
	name      string
	run       scenario
	invariant string // the one that it must violate; "" accepts any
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
	if exposes(recorded.seed(name, 0)) {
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

// bridgeGaps lets batches that start after what the receiver knows seem to start
// there, without more holes than they had: as if nobody looked at From.
func bridgeGaps(to *sim.Node, m *engine.Message) {
	v := to.Engine().Vector()
	for i := range m.Batches {
		if b := &m.Batches[i]; b.From > v.Version(b.Replica) {
			b.Closed = b.Closed || uint64(len(b.Updates)) == uint64(b.Through-b.From)
			b.From = v.Version(b.Replica)
		}
	}
}

// skipUpdates leaves out an update in the middle of a batch, as a sender would that
// does not keep to the order of versions.
func skipUpdates(_ *sim.Node, m *engine.Message) {
	for i := range m.Batches {
		b := &m.Batches[i]
		if n := len(b.Updates); n > 2 && b.Through%4 == 0 {
			b.Updates = append(b.Updates[:n/2:n/2], b.Updates[n/2+1:]...)
		}
	}
}

// hideExceptions lets dirty nodes seem clean when vectors are equal, so that state
// hashes are compared, and unions believed, whatever horizons say.
func hideExceptions(_ *sim.Node, m *engine.Message) {
	if m.SaysEqual() {
		m.Exceptions = nil
	}
}
