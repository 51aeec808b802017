package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// A node that refuses an update from one peer soon gets it from another, even if datagrams to or
// from that peer are lost and only the link works.
func TestUpdateRefusedFromOne(t *testing.T) {
	t.Parallel()
	const interval = 200 * time.Millisecond
	for what, isLost := range map[string]func(from, to string) bool{
		"no loss":                  func(_, _ string) bool { return false },
		"datagrams to it are lost": func(_, to string) bool { return to == "n01" },
		"datagrams are lost":       func(from, to string) bool { return from == "n01" || to == "n01" },
	} {
		for seed := range int64(10) {
			w := newWorld(t, seed, 3, engine.Config{Interval: interval})
			w.faults.delay = 2 * time.Millisecond
			author, bob, forger := w.nodes[0], w.nodes[1], w.nodes[2]
			w.mustWrite(author, "s", "key", "genuine")
			w.converge(5 * time.Second)
			w.crash(author)
			w.spy = func(m *engine.Message, d *delivery) bool {
				if m.From.Node == forger.name && len(m.Batches) > 0 { // as if its updates had been refused
					honest := *m
					honest.Batches = slices.DeleteFunc(slices.Clone(m.Batches), func(b engine.Batch) bool { return b.Replica == author.e.Self() })
					d.bytes = w.codec.Encode(&honest)
				}
				return true
			}
			w.lag = func(from, to string, stream bool) time.Duration {
				if !stream && isLost(from, to) {
					return time.Hour
				}
				return 0
			}
			carol := w.add("n03")
			w.announce()
			w.connect()
			begin := w.now
			for carol.models["s"].byKey["key"] == nil && w.now.Sub(begin) < time.Minute {
				w.step()
			}
			if took := w.now.Sub(begin); took > 5*interval {
				t.Errorf("%s, seed %d: %s got the update from %s after %v, want at most %v", what, seed, carol.name, bob.name, took, 5*interval)
			}
		}
	}
}
