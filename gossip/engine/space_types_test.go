//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// keepsEvery is a model of the right type, which retains every update.
type keepsEvery struct{}

func (keepsEvery) Apply(*model.Update) model.Effect   { return model.Effect{} }
func (keepsEvery) Discard(*model.Update)              {}
func (keepsEvery) Supersedes(_, _ *model.Update) bool { return false }
func (keepsEvery) Type() string                       { return "right" }

// keepsLatest is a model of the wrong type, which retains one update for each key.
type keepsLatest struct{ *register }

func (keepsLatest) Type() string { return "wrong" }

// newTypedWorld returns a world of two nodes whose space has two updates of one key.
func newTypedWorld(t *testing.T, seed int64) *world {
	w := newWorld(t, seed, 0, collecting)
	w.spaces = nil
	w.skipChecks = true // the oracle has no models of these types
	a := w.addWith("a", keepsEvery{})
	w.addWith("b", keepsEvery{})
	w.mustWrite(a, "s", "k", "1")
	w.mustWrite(a, "s", "k", "2")
	w.run(time.Minute)
	return w
}

func (w *world) addWith(name string, m model.Model) *node {
	n := w.add(name)
	if err := n.e.Attach("s", m); err != nil {
		w.t.Fatal(err)
	}
	w.announce()
	return n
}

// rewrite passes each message to change before it is sent.
func (w *world) rewrite(change func(*message.Message)) {
	w.intercept = func(m *message.Message, d *delivery) bool {
		changed := *m
		change(&changed)
		d.bytes = w.codec.Encode(&changed)
		return true
	}
}

// A model of the wrong type has dropped an update before its node learns the right type. The node
// fetches that update again, instead of declaring it dead.
func TestLateRejectionRestoresUpdates(t *testing.T) {
	t.Parallel()
	for seed := range randomSeeds {
		w := newTypedWorld(t, seed)
		w.rewrite(func(m *message.Message) { m.Types, m.Hashes = nil, nil })
		n := w.addWith("n", keepsLatest{newRegister()})
		w.until(time.Minute, "the model has dropped an update", func() bool { return n.status().Updates == 1 })

		w.intercept = nil
		w.run(10 * time.Minute)
		for _, n := range w.nodes {
			if got := n.status().Updates; got != 2 || !n.e.Clean() {
				t.Fatalf("seed %d: %s has %d updates, and Clean = %t; want 2 and true", seed, n.name, got, n.e.Clean())
			}
		}
	}
}
