//go:build long || race

// CI runs these tests only with the race detector.

package virtual

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// measuredRegister records the length of the context that it applied last.
type measuredRegister struct {
	model.Register[string]
	entries atomic.Int64
}

func (m *measuredRegister) Apply(u *model.Update) model.Effect {
	m.entries.Store(int64(u.Context.Len()))
	return m.Register.Apply(u)
}

// replacedWriter is the only writer in a cluster of three.
type replacedWriter struct {
	cluster  *gossiptest.Cluster
	newNames bool
	crashes  bool

	starts   int
	node     *gossip.Node
	register *measuredRegister
}

// restart replaces the writer. Each process leaves a value behind, so that none is pruned.
func (w *replacedWriter) restart(t *testing.T) {
	switch {
	case w.node == nil:
	case w.crashes:
		fixture.Must(t, w.node.Close())
	default:
		fixture.Must(t, w.node.Leave(t.Context()))
	}
	time.Sleep(time.Second)
	w.starts++
	name := "writer"
	if w.newNames {
		name = fmt.Sprint(name, w.starts)
	}
	w.node = w.cluster.Join(name)
	w.register = new(measuredRegister)
	fixture.Must(t, errors.Join(w.node.Attach("r", w.register), w.node.Synced(t.Context())))
	w.write(t, fmt.Sprint(w.starts))
}

// write writes a key, and returns the length of the update's context.
func (w *replacedWriter) write(t *testing.T, key string) int64 {
	fixture.Must(t, w.register.Set(t.Context(), key, "v"))
	time.Sleep(100 * time.Millisecond)
	return w.register.entries.Load()
}

func eachReplacedWriter(t *testing.T, test func(*testing.T, *replacedWriter)) {
	t.Parallel()
	for _, newNames := range []bool{false, true} {
		for _, crashes := range []bool{false, true} {
			t.Run(fmt.Sprintf("newNames=%t,crashes=%t", newNames, crashes), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					configure := func(name string) gossip.Config { return gossip.Config{Name: name, RemoveAfter: 30 * time.Second} }
					c := gossiptest.StartWith(t, configure, "a", "b")
					for _, name := range []string{"a", "b"} {
						fixture.Must(t, c.Node(name).Attach("r", new(model.Register[string])))
					}
					test(t, &replacedWriter{cluster: c, newNames: newNames, crashes: crashes})
				})
			})
		}
	}
}

// After rapid restarts, contexts return to their first size, however often their keys are written.
func TestContextsDropPastWriters(t *testing.T) {
	eachReplacedWriter(t, func(t *testing.T, w *replacedWriter) {
		for range 5 {
			w.restart(t)
			w.write(t, "rare")
			w.write(t, "busy")
			if w.newNames && w.crashes {
				time.Sleep(25 * time.Second) // the majority must exclude the last name
			}
		}
		repairs := w.cluster.Node("a").Status().Stats.Repairs
		for range 120 {
			for range 3 { // a burst, of which peers may get only the last write
				fixture.Must(t, w.register.Set(t.Context(), "busy", "v"))
			}
			time.Sleep(time.Second)
		}
		for _, key := range []string{"rare", "busy"} {
			if got := w.write(t, key); got != 1 {
				t.Errorf("the context of %q has %d entries, want 1", key, got)
			}
		}
		if got := w.cluster.Node("a").Status().Stats.Repairs - repairs; got != 0 {
			t.Errorf("shorter contexts caused %d resyncs, want none", got)
		}
		reports := w.node.Status().Stats.Reports
		time.Sleep(time.Minute)
		if got := w.node.Status().Stats.Reports - reports; got != 0 {
			t.Errorf("the idle writer wrote %d reports, want none", got)
		}
	})
}

// A key that each process writes once, as soon as it has started, does not accumulate writers either.
func TestContextsOfWritesAtStart(t *testing.T) {
	eachReplacedWriter(t, func(t *testing.T, w *replacedWriter) {
		for range 6 {
			w.restart(t)
			if got := w.write(t, "version"); got > 2 {
				t.Fatalf("after %d starts, the context has %d entries, want at most 2", w.starts, got)
			}
			time.Sleep(3 * time.Minute)
		}
	})
}
