package stream_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
)

// awaitLink waits, without polling, until ok accepts the node's link to a peer, and returns it. If
// there is no link, ok gets the zero value.
func (n *node) awaitLink(peer string, ok func(transport.Link) bool) transport.Link {
	n.t.Helper()
	for deadline := time.After(testutil.Timeout); ; {
		var l transport.Link
		for _, x := range n.Links.Links(nil) {
			if x.Peer == peer {
				l = x
			}
		}
		if ok(l) {
			return l
		}
		select {
		case <-n.Changed():
		case <-deadline:
			n.t.Fatalf("timed out: %s has link %+v to %s; counters %v", n.name, l, peer, n.Counters())
		}
	}
}

func up(l transport.Link) bool { return l.Life > 0 }

// A kept link is opened without any message, is visible at both ends, and is reopened after it
// breaks or the peer restarts, until Keep no longer names it.
func TestKeep(t *testing.T) {
	t.Parallel()
	w := newTestNet(t)
	a, b := w.start("a", nil), w.start("b", nil)
	a.Keep([]string{"b", "missing"})
	ours, theirs := a.awaitLink("b", up).Life, b.awaitLink("a", up).Life
	testutil.Eventually(t, "only the missing peer is unreached", func() bool { return slices.Equal(a.Unreached(), []string{"missing"}) })
	for range 3 {
		b.Drop("a")
		ours = a.awaitLink("b", func(l transport.Link) bool { return up(l) && l.Life != ours }).Life
		theirs = b.awaitLink("a", func(l transport.Link) bool { return up(l) && l.Life != theirs }).Life
	}
	b.Close()
	a.awaitLink("b", func(l transport.Link) bool { return !up(l) })
	w.start("b", nil).awaitLink("a", up)
	a.awaitLink("b", up)
	a.Keep(nil)
	if names := a.Unreached(); names != nil {
		t.Errorf("Unreached() after Keep(nil) = %v, want none", names)
	}
	a.Drop("b")
	testutil.Eventually(t, "all dials have ended", a.IsIdle)
	a.awaitLink("b", func(l transport.Link) bool { return !up(l) })
}

// A link is busy while messages are queued behind the one being written, and signals when it has
// drained.
func TestBusy(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, w *testNet) {
		gate := make(chan struct{})
		a := w.start("a", nil)
		w.start("b", func(c *stream.Config) { c.Deliver = func([]byte) { <-gate } })
		a.Keep([]string{"b"})
		a.awaitLink("b", up)
		busy := func(l transport.Link) bool { return up(l) && l.Busy }
		for found := false; !found; {
			if err := a.Send("b", make([]byte, 1<<20)); errors.Is(err, transport.ErrQueueFull) {
				t.Fatal("the queue filled up without the link being busy")
			} else if err != nil {
				t.Fatal(err)
			}
			for _, l := range a.Links.Links(nil) {
				found = found || busy(l)
			}
			synctest.Wait() // lets the writer run until it blocks
		}
		close(gate)
		a.awaitLink("b", func(l transport.Link) bool { return up(l) && !l.Busy })
	})
}
