//go:build long

package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bookkeeping"
)

// leftoverWait is how long leftovers wait among 20 nodes.
var leftoverWait = 4 * collecting.ReportInterval

// newWorldWithLeftovers returns a cluster in which a process has just ended, and its successor has
// withdrawn its tags. The second result reports whether any node still has these leftovers.
func newWorldWithLeftovers(t *testing.T, nodes int) (w *world, remain func() bool) {
	w = newWorld(t, 1, nodes, collecting)
	w.skipChecks = true // for speed
	w.attachTags()
	w.connect()
	ended := w.nodes[1].cfg.Self
	w.mustWrite(w.nodes[1], bookkeeping.Tags, "k", "v")
	w.advance(4 * time.Second)

	successor := w.restart(w.nodes[1], ended.Epoch+1)
	w.announce()
	w.converge(time.Minute)
	w.mustWrite(successor, bookkeeping.Tags, "k", "")
	return w, func() bool {
		return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.hasLeftoversOf(ended) })
	}
}

func (n *node) hasLeftoversOf(ended clock.Replica) bool {
	return n.e.Vector().Version(ended) > 0 || n.e.OldestDead() != 0
}

func TestLeftoversWaitInLargeCluster(t *testing.T) {
	t.Parallel()
	w, remain := newWorldWithLeftovers(t, 20)
	w.advance(leftoverWait * 3 / 4)
	if got := w.reports(); got > 0 {
		t.Errorf("the leftovers caused %d reports during their wait, want none", got)
	}
	if _, why := w.nodes[0].e.Stable(); len(why) > 0 {
		t.Errorf("during the wait, collection names the obstacles %q, want none", why)
	}
	w.until(time.Minute, "the leftovers are gone", func() bool { return !remain() })
}

func TestLeftoversDoNotWaitInSmallCluster(t *testing.T) {
	t.Parallel()
	w, remain := newWorldWithLeftovers(t, 16)
	w.until(leftoverWait/2, "a node has reported", func() bool { return w.reports() > 0 })
	w.until(time.Minute, "the leftovers are gone", func() bool { return !remain() })
}

func TestDeleteDoesNotWaitWithLeftovers(t *testing.T) {
	t.Parallel()
	w, remain := newWorldWithLeftovers(t, 20)
	w.mustWrite(w.nodes[0], "s", "k", "")
	w.until(leftoverWait/2, "a node has reported", func() bool { return w.reports() > 0 })
	w.until(time.Minute, "everything is gone", func() bool { return !remain() })
}

// Deletes keep the reports coming, and must not restart the wait.
func TestLeftoversArePrunedDuringSteadyDeletes(t *testing.T) {
	t.Parallel()
	w, _ := newWorldWithLeftovers(t, 20)
	ended := w.nodes[1].cfg.Self
	ended.Epoch--
	for begin := w.now; w.nodes[0].e.Vector().Version(ended) > 0; w.advance(time.Second) {
		if w.now.Sub(begin) > 4*leftoverWait {
			t.Fatalf("%v is not pruned after %v", ended, 4*leftoverWait)
		}
		w.mustWrite(w.nodes[0], "s", w.now.String(), "")
	}
}
