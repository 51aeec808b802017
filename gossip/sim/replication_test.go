//go:build long

package sim_test

import (
	"errors"
	"fmt"
	"math/rand"
	"strconv"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var errPartialWrite = errors.New("a write is partially visible")

const (
	accounts = 4 // an account is a set of keys that are always written together
	fields   = 6
)

func fieldOf(account, field int) []byte {
	return fmt.Appendf(nil, "account %d, field %d", account, field)
}

// writeAccount returns a Load.Write function that sets all fields of a random account to the same
// new value in one write.
func writeAccount(s *sim.Sim) func(rng *rand.Rand, n *sim.Node, i int) error {
	return func(rng *rand.Rand, n *sim.Node, i int) error {
		drafts := make([]model.Draft, fields)
		account, value := rng.Intn(accounts), fmt.Appendf(nil, "%s %d", n.Name(), i)
		for f := range drafts {
			drafts[f] = model.Draft{Key: fieldOf(account, f), Value: value, Joined: f > 0}
		}
		return s.Write(n, "s", drafts...)
	}
}

// findPartialWrite returns an error if the fields of an account differ on any node.
func findPartialWrite(s *sim.Sim) error {
	for _, n := range s.Nodes() {
		if !n.Up() {
			continue
		}
		m := n.Model("s").(register)
		value := func(key []byte) string {
			if u := m.Get(string(key)); u != nil {
				return strconv.Quote(string(u.Value))
			}
			return "nothing"
		}
		for a := range accounts {
			for f := 1; f < fields; f++ {
				if first, other := value(fieldOf(a, 0)), value(fieldOf(a, f)); first != other {
					return fmt.Errorf("%w: at %v %s has %s in field 0 of account %d and %s in field %d", errPartialWrite, s.Now(), n.Name(), first, a, other, f)
				}
			}
		}
	}
	return nil
}

// runAccounts writes accounts while messages are small, delayed, and lost, links break, and nodes
// crash. It checks all nodes after each event.
func runAccounts(seed int64, unsafe engine.Unsafe) error {
	cfg := sim.Config{
		Seed: seed, Nodes: 4, Engine: engine.Config{Interval: 300 * time.Millisecond, Budget: 200 + int(seed%5)*150, Unsafe: unsafe},
		Link: sim.Link{Delay: sim.Uniform(0, 50*time.Millisecond), Loss: 0.1},
	}
	if seed%3 > 0 {
		cfg.Live = sim.Uniform(0, 60*time.Millisecond)
	}
	s, err := sim.New(cfg)
	if err != nil {
		return err
	}
	if seed%4 == 1 { // n3 will reissue the writes that it made while partitioned
		s.Cut(sim.Isolate("n3"))
		s.Node("n3").SetClock(time.Hour)
		s.At(2*time.Second, s.Heal)
	}
	s.Load(sim.Load{Rate: 40, Until: 6 * time.Second, Write: writeAccount(s)})
	for at := time.Second; at < 6*time.Second; at += 500 * time.Millisecond {
		s.At(at, func() {
			n, other := pick(s.Rand(), s.Nodes()...), pick(s.Rand(), s.Nodes()...)
			s.Snap(n, other)
			if s.Rand().Intn(3) == 0 && n.Up() {
				s.Crash(n)
				s.At(at+400*time.Millisecond, func() { s.Restart(n, s.Rand().Intn(2) == 0) })
			}
		})
	}
	for s.Now().Sub(s.Start()) < 8*time.Second {
		if err := s.Step(); err != nil {
			return err
		}
		if err := findPartialWrite(s); err != nil {
			return err
		}
	}
	if _, err := s.Converge(0); err != nil {
		return err
	}
	return findPartialWrite(s)
}

// A write of several keys becomes visible on each node entirely or not at all, despite faults
// (R15). Without that rule, a partial write soon appears.
func TestWritesAreAtomic(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+int64(*modelSeeds); seed++ {
		if err := runAccounts(seed, engine.Unsafe{}); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	for seed := range int64(20) {
		if err := runAccounts(seed, engine.Unsafe{Parts: true}); errors.Is(err, errPartialWrite) {
			t.Logf("without the rule, seed %d: %v", seed, err)
			return
		}
	}
	t.Error("without the rule, no write was partially visible in 20 seeds")
}

// contend makes nodes write concurrently to a few keys while their live links break.
func contend(seed int64, tamper func(to *sim.Node, m *message.Message)) error {
	s, err := sim.New(sim.Config{
		Seed: seed, Nodes: 4, Engine: engine.Config{Interval: 300 * time.Millisecond},
		Live: sim.Uniform(0, 60*time.Millisecond), Tamper: tamper,
	})
	if err != nil {
		return err
	}
	s.Load(sim.Load{Rate: 100, Until: 3 * time.Second})
	for range 30 {
		if err := s.Run(100 * time.Millisecond); err != nil {
			return err
		}
		s.Snap(pick(s.Rand(), s.Nodes()...), pick(s.Rand(), s.Nodes()...))
	}
	_, err = s.Converge(0)
	return err
}

// If the update that closes a hole in a LIVE message is not in that message, the receiver must
// already have it. The digest of the message lists those versions. With the digest no invariant is
// violated, and without it clean nodes have the wrong state.
func TestLiveDigestClosesHoles(t *testing.T) {
	const seeds = 20
	for seed := range int64(seeds) {
		if err := contend(seed, nil); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		err := contend(seed, func(_ *sim.Node, m *message.Message) {
			if m.Kind == message.Live {
				m.Digest.Entries = nil
			}
		})
		if v := new(sim.Violation); errors.As(err, &v) {
			t.Logf("found at seed %d: %s", seed, v.Invariant)
			return
		}
	}
	t.Errorf("%d runs without the digests of LIVE messages found no violation, want one", seeds)
}

// Corruption on one node is detected at the next exchange with equal vectors. A flipped bit, or a
// value that a model has lost, is repaired. Once anything has been collected, an update that
// silently disappears or appears cannot be distinguished from a delete, so all nodes drop it.
// In a cluster without deletes, all nodes get it.
func TestCorruptionIsRepaired(t *testing.T) {
	t.Parallel()
	for name, how := range map[string]engine.Corruption{"drop": engine.CorruptDrop, "flip": engine.CorruptFlip, "add": engine.CorruptAdd, "model": engine.CorruptModel} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range int64(8) {
				testCorruption(t, seed, how)
			}
		})
	}
}

func testCorruption(t *testing.T, seed int64, how engine.Corruption) {
	rng := rand.New(rand.NewSource(seed))
	s := start(t, sim.Config{ // checking is off, because a corrupted node violates the invariants
		Seed: seed, Nodes: 5, Check: sim.Off, Link: sim.Link{Delay: sim.Uniform(0, 20*time.Millisecond), Loss: 0.1},
		Engine: engine.Config{ReportInterval: time.Second},
		Models: func() map[string]model.Model { return map[string]model.Model{"s": newRegister(seed >= 4)} },
	})
	for i := range 200 {
		put(t, s, s.Nodes()[i%5], fmt.Sprint("k", i%150), fmt.Sprint("value ", i))
	}
	hasDeletes := seed%2 == 0
	if hasDeletes {
		for i := range 20 {
			remove(t, s, s.Nodes()[i%5], fmt.Sprint("k", i))
		}
	}
	converge(t, s, time.Minute)
	run(t, s, 10*time.Second)
	want := values(s.Nodes()[0])
	victim := s.Nodes()[rng.Intn(5)]
	dot, ok := victim.Engine().Corrupt(how, rng)
	if !ok {
		t.Fatalf("seed %d: Corrupt found no update to corrupt", seed)
	}
	dropped := hasDeletes && (how == engine.CorruptDrop || how == engine.CorruptAdd)
	if how == engine.CorruptDrop && dropped || how == engine.CorruptAdd && !dropped {
		want = values(victim)
	}
	healed := func() bool {
		for _, n := range s.Nodes()[1:] {
			if values(n) != values(s.Nodes()[0]) {
				return false
			}
		}
		return values(victim) == want
	}
	if how != engine.CorruptFlip && healed() {
		t.Fatalf("seed %d: corrupting %v changed no node's values", seed, dot)
	}
	if err := s.Until(time.Minute, "the corruption is repaired", healed); err != nil {
		t.Fatalf("seed %d, %v at %s: %v", seed, dot, victim.Name(), err)
	}
	var sum engine.Stats
	for _, n := range s.Nodes() {
		st := n.Engine().Stats()
		sum.Mismatches += st.Mismatches
		sum.Repaired += st.Repaired + st.Dead
		sum.Damaged += st.Damaged
		if err := n.Engine().Check(); err != nil {
			t.Errorf("seed %d: %s: %v", seed, n.Name(), err)
		}
	}
	detected := how == engine.CorruptFlip || how == engine.CorruptModel
	if detected != (sum.Damaged == 1) || detected == (sum.Mismatches > 0) || (sum.Repaired == 0) != (how == engine.CorruptModel) {
		t.Errorf("seed %d: got %d hash mismatches, %d repaired and %d damaged updates, which does not fit this kind of corruption", seed, sum.Mismatches, sum.Repaired, sum.Damaged)
	}
}

// values returns a node's keys and values as one string.
func values(n *sim.Node) string {
	all := ""
	for i := range 150 {
		for _, prefix := range []string{"k", "made up k"} {
			if key := fmt.Sprint(prefix, i); get(n, key) != "nothing" {
				all += key + "=" + get(n, key) + " "
			}
		}
	}
	return all
}

// A large enough cluster uses sketches by default, and converges despite loss, a crash, and a
// partition.
func TestLargerClustersUseSketches(t *testing.T) {
	t.Parallel()
	s := start(t, sim.Config{Seed: 1, Nodes: 24, Link: sim.Link{Delay: sim.Exponential(20 * time.Millisecond), Loss: 0.1}})
	s.Load(sim.Load{Rate: 10, Until: 6 * time.Second})
	s.At(2*time.Second, func() { s.Cut(sim.Isolate("n2")) })
	s.At(3*time.Second, func() { s.Crash(s.Node("n3")) })
	must(t, s.Run(6*time.Second))
	s.Heal()
	if _, err := s.Converge(0); err != nil {
		t.Fatal(err)
	}
	if n := s.Counts(); n["sketch"] < 500 || n["sketch that is not read"] > n["sketch"]/5 {
		t.Errorf("%d sketches, of which %d could not be decoded; want at least 500, and at most a fifth", n["sketch"], n["sketch that is not read"])
	}
}
