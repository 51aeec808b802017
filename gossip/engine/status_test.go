package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

func TestKindString(t *testing.T) {
	t.Parallel()
	var all []message.Kind
	for k := range message.Graft + 4 {
		all = append(all, k)
	}
	if got, want := fmt.Sprint(all), "[unknown syn ack fin pull push repair live receipt prune graft ask answer unknown]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Published follows the highest version of this node in any peer's digest. It does not fall when an
// older digest arrives, but restarts at zero in a new incarnation.
func TestPublished(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	self := n.e.Self()
	for range 3 {
		w.mustWrite(n, "s", "k", "v")
	}
	for i, tt := range []struct {
		digest []message.DigestEntry
		want   uint64
	}{{nil, 0}, {[]message.DigestEntry{entry(self, 2)}, 2}, {[]message.DigestEntry{entry(self, 1)}, 2}, {[]message.DigestEntry{entry(self, 3)}, 3}} {
		inject(t, w, n, syn(uint64(i+1), tt.digest...))
		if got := uint64(n.e.Published()); got != tt.want {
			t.Errorf("after %v: published %d, want %d", tt.digest, got, tt.want)
		}
	}
	inject(t, w, n, syn(9, entry(self, 4)))
	if got := n.e.Published(); n.e.Self() == self || got != 0 {
		t.Errorf("Self = %v (was %v), Published = %d; want a new epoch and 0", n.e.Self(), self, got)
	}
}

// An ACK with Same set shows that the peer has all updates in this node's digest.
func TestPublishedBySame(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{})
	a := w.nodes[0]
	w.mustWrite(a, "s", "k", "v")
	w.until(time.Minute, "the write is published", func() bool { return a.e.Published() == 1 })
}

// Pending is the number of versions by which the most advanced peer was last seen to be ahead.
func TestPending(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	for i, tt := range []struct {
		from   string
		digest []message.DigestEntry
		want   uint64
	}{
		{"p", nil, 0},
		{"p", []message.DigestEntry{entry(writer, 5)}, 5},
		{"q", []message.DigestEntry{entry(writer, 3)}, 5},
		{"p", []message.DigestEntry{entry(writer, 1)}, 3},
	} {
		m := syn(uint64(i+1), tt.digest...)
		m.From.Node = tt.from
		inject(t, w, n, m)
		if got := n.e.Pending(); got != tt.want {
			t.Errorf("after %s showed %v: %d pending, want %d", tt.from, tt.digest, got, tt.want)
		}
	}
	push := newMessage(message.Push, 3, batch(writer, update(1, "i"), update(2, "j"), update(3, "k")))
	push.From.Node, push.Digest.Base = "q", 3
	inject(t, w, n, push)
	if got := n.e.Pending(); got > 1 {
		t.Errorf("Pending = %d after receiving all of q's updates, want at most 1", got)
	}
}
